import EventLoop
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import TLS

/// Supplies this node's credentials to joining nodes.
struct NodeJoinSource: JoinSource {
  private let configuration: NodeConfiguration
  private let files: ClusterTLSFiles
  private let loop: EventLoop

  /// Returns `nil` unless the node has all credentials, and its API presents the certificate that a token can verify.
  init?(_ configuration: NodeConfiguration, on loop: EventLoop) {
    guard let files = configuration.cluster.tls, files.caKey != nil, !configuration.auth.adminSecrets.isEmpty,
      configuration.api.tls?.certificate == files.certificate
    else { return nil }
    self.configuration = configuration
    self.files = files
    self.loop = loop
  }

  var node: NodeName { configuration.nodeName }
  var usesPostgres: Bool { if case .postgres = configuration.store { true } else { false } }

  func invitation() async throws(JSONRPCError) -> (credentials: JSON, fingerprint: [UInt8]) {
    do {
      let credentials = try await loop.blocking {
        try ClusterCredentials(of: configuration, authority: files.loadAuthority().authority)
      }
      return (credentials.reveal(), credentials.authority.fingerprint)
    } catch {
      throw .unavailable("cannot read the cluster's credentials: \(error)", retryAfterMilliseconds: 1000)
    }
  }
}
