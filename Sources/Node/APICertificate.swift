import EventLoop
import Glibc
import Logging
import NodeSettings
import TLS

/// The API's current TLS certificate, reloaded on SIGHUP and checked daily for expiry. Use it only on the loop.
final class APICertificate {
  private let files: TLSFiles
  private let logger: Logger
  private let timer: Timer
  private var loaded: TLSFiles.Loaded
  /// The problems found in the last reload. The previous contents of the affected files stay in use.
  private(set) var problems: [TLSFileProblem] = []

  var context: TLSContext { loaded.context }
  var validity: CertificateValidity { loaded.validity }
  var revocations: RevocationLists? { loaded.revocations }

  /// Loads the certificate and starts the expiry checks.
  /// - Parameter interval: the time between expiry checks.
  init(_ files: TLSFiles, on loop: EventLoop, logger: Logger, interval: Duration = .seconds(86_400))
    throws(TLSFileFailure)
  {
    loaded = try files.load()
    self.files = files
    self.logger = logger
    timer = Timer(on: loop)
    timer.schedule(after: interval, repeating: interval) { [unowned self] in warnOfExpiry() }
  }

  /// Reads the files again.
  /// - Returns: the TLS context for new connections.
  func reload() -> TLSContext {
    (loaded, problems) = files.reload(after: loaded)
    for warning in loaded.warnings { logger.warning("\(warning)") }
    for problem in problems { logger.error(TLSFileProblem.unusableMessage, metadata: ["reason": "\(problem)"]) }
    logger.notice(
      "reloaded the API certificates",
      metadata: ["file": "\(files.certificate)", "expires": "\(CertificateValidity.date(validity.notAfter))"])
    warnOfExpiry()
    return context
  }

  private func warnOfExpiry() {
    guard let warning = validity.warning(at: Int64(time(nil))) else { return }
    logger.warning("api.tls.certificate: \(warning)", metadata: ["file": "\(files.certificate)"])
  }

  func close() { timer.close() }
}
