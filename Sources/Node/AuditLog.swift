import EventLoop
import Logging
import NodeSettings
import Supervisor
import SupervisorAPI
import Synchronization
import Terminal

/// Keeps the record of who did what: in the log, and with `log.audit_file` in a file of its own as well.
///
/// Per-job calls go only to the file. Refused keys always go to the file, but are rate-limited in
/// the log so that an unauthenticated client cannot fill a disk through it.
final class AuditLog: Sendable {
  private let logger: Logger
  private let file: LineFile?
  private let refusals = Mutex(RefusalWindow())

  init(_ logger: Logger, file: LineFile?) {
    self.logger = logger
    self.file = file
  }

  /// Returns the trail through which the API reports calls to this log.
  /// - Parameter hasOnlyLocalKey: whether the only key is the one that the node generated itself.
  func trail(hasOnlyLocalKey: Bool) -> AuditTrail {
    let keepsFrequent = file != nil
    return AuditTrail(
      hasOnlyLocalKey: hasOnlyLocalKey, keeps: { keepsFrequent || !AuditTrail.isFrequent($0) },
      record: { self.record($0) })
  }

  /// The audit file's line counters; `nil` if there is no file.
  var statistics: LineFile.Statistics? { file?.statistics }

  /// Reopens the audit file on SIGHUP, since it may have been rotated.
  func reopen() async { await file?.reopen() }

  func close() async { await file?.close() }

  private func record(_ entry: AuditEntry) {
    var fields: Logger.Metadata = [
      "key": "\(entry.key)", "method": "\(entry.method)", "outcome": "\(entry.outcome)",
    ]
    if let peer = entry.peer { fields["from"] = "\(peer)" }
    for subject in entry.subjects { fields[subject.kind] = "\(subject.name)" }
    let isRefusal = entry.kind == .refusal
    let message = isRefusal ? "key refused" : "call"
    if let file {
      file.append(
        LogLine(time: .now, level: isRefusal ? .notice : .info, message: message, fields: fields).bytes(.json))
    }
    if isRefusal {
      guard let omitted = refusals.withLock({ $0.admit(at: .now) }) else { return }
      if omitted > 0 { fields["not_logged_before"] = "\(omitted)" }
      logger.notice("\(message)", metadata: fields)
    } else if !AuditTrail.isFrequent(entry.method) {
      logger.info("\(message)", metadata: fields)
    }
  }
}

/// Limits the logging of refused keys to twenty lines a second.
struct RefusalWindow {
  private static let maximumPerSecond = 20
  private var windowEnd = ContinuousClock.now
  private var count = 0
  private var omitted = 0

  /// - Returns: `nil` to suppress the refusal; otherwise the number suppressed since the last logged one.
  mutating func admit(at now: ContinuousClock.Instant) -> Int? {
    if now >= windowEnd {
      windowEnd = now + .seconds(1)
      count = 0
    }
    guard count < Self.maximumPerSecond else {
      omitted += 1
      return nil
    }
    count += 1
    defer { omitted = 0 }
    return omitted
  }
}

extension AuditLog {
  static func open(_ configuration: NodeConfiguration, on loop: EventLoop) throws(CommandFailure) -> AuditLog {
    let logger = Logger(label: "audit")
    guard let path = configuration.log.auditFile else { return AuditLog(logger, file: nil) }
    do throws(FileBytes.Failure) {
      return AuditLog(logger, file: try LineFile("audit file", at: .file(path, mode: 0o600), on: loop, logger: logger))
    } catch {
      throw .usage("cannot open log.audit_file \(error.path): \(error.reason)")
    }
  }
}
