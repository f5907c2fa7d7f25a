import EventLoop
import Glibc
import Logging
import NodeSettings
import TLS

/// Keeps the certificate of a node with `cluster.tls.ca_key` valid. It needs no peer.
struct CertificateRenewal: Sendable {
  /// The longest pause between checks, which also notices a changed clock or address.
  private static let checkSeconds: Int64 = 3600

  private let configuration: NodeConfiguration
  private let files: ClusterTLSFiles
  private let loop: EventLoop
  private let logger: Logger

  /// Returns `nil` for a node without the CA's key.
  init?(_ configuration: NodeConfiguration, on loop: EventLoop, logger: Logger) {
    guard let files = configuration.cluster.tls, files.caKey != nil else { return nil }
    self.configuration = configuration
    self.files = files
    self.loop = loop
    self.logger = logger
  }

  /// Waits until the certificate is due, and renews it.
  /// - Returns: `false` if the task was cancelled.
  func next() async -> Bool {
    while let pause = await renewIfDue() {
      guard (try? await loop.sleep(for: pause)) != nil else { return false }
    }
    return !Task.isCancelled
  }

  /// - Returns: the time until the next check; `nil` if the file was replaced.
  @discardableResult
  func renewIfDue() async -> Duration? {
    do {
      if let seconds = try await loop.blocking({ try replaceIfDue() }) { return .seconds(seconds) }
      logger.notice("certificate renewed", metadata: ["file": "\(files.certificate)"])
      return nil
    } catch {
      logger.error("cannot renew the certificate; trying again in an hour", metadata: ["reason": "\(error)"])
      return .seconds(Self.checkSeconds)
    }
  }

  private func replaceIfDue() throws -> Int64? {
    let (authority, identity) = try files.loadAuthority()
    let hosts = configuration.certifiedHosts
    let remaining = authority.renewalTime(of: identity, hosts: hosts).map { $0 - Int64(time(nil)) } ?? .max
    if remaining > 0 { return min(remaining, Self.checkSeconds) }
    let issued = try authority.issue(member: configuration.nodeName.rawValue, hosts: hosts, renewing: identity)
    try DurableFile.write(issued.chain, to: files.certificate)
    return nil
  }
}
