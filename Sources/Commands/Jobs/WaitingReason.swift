import JSONRPC
import Supervisor
import Terminal

/// Finds out why the job that a command waits for does not start.
struct WaitingReason {
  private let console: JobConsole
  private var job: String?
  private var since = ContinuousClock.now
  private var askedAt = ContinuousClock.now
  private var pause = WaitingReason.interval
  private var reason: String?
  private var reported: Set<String> = []
  /// Whether the latest lookup found the job started.
  private(set) var hasStarted = false

  /// `job.get` is expensive, and a shorter wait needs no explanation.
  static let interval = Duration.seconds(2)

  /// A worker or node that is just starting must not cause a warning.
  private static let patience = Duration.seconds(10)

  init(warningOn console: JobConsole) { self.console = console }

  /// Returns the latest known reason, for the progress line. Warns once about each that needs somebody to act.
  /// - Parameter id: `nil` while the job is running.
  @discardableResult
  mutating func check(_ id: String?, on node: NodeConnection) async -> String? {
    if id != job { (job, since, askedAt, pause, reason) = (id, .now, .now, Self.interval, nil) }
    guard let id, askedAt.duration(to: .now) >= pause else { return reason }
    let details = try? await node.silent.call("job.get", ["job_id": .string(id)], timeout: Self.interval)
    (askedAt, reason) = (.now, details?["waiting"]?.stringValue)
    hasStarted = details?["started_at"]?.stringValue != nil
    if !StandardStreams.errorIsTerminal { pause = min(pause * 2, .seconds(60)) }
    guard since.duration(to: .now) >= Self.patience else { return reason }
    if let reason, let warning = MessageText.warning(forWaiting: reason), reported.insert(reason).inserted {
      console.notice(Self.warning(about: id, warning))
    }
    return reason
  }

  static func warning(about id: String, _ reason: String) -> String {
    "warning: job \(id) cannot start yet: \(reason)".printableBelow + "\n"
  }
}
