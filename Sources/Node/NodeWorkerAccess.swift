import Configuration
import EventLoop
import HTTPServer
import Logging
import Supervisor
import SupervisorAPI
import TLS

/// Connects worker services to this node's API.
///
/// Their keys are valid only here. The API's own certificate may name a load balancer, come from a CA that the node
/// does not have, or be replaced while they run. So unless the API is plain HTTP on loopback, the first worker opens
/// a loopback listener whose CA exists only in memory.
actor NodeWorkerAccess: WorkerAccess {
  private struct Route {
    let endpoint: String
    var files: [VariableName: [UInt8]] = [:]
  }

  /// Longer than any node runs.
  private static let certificateDays = 36_500
  private static let loopback = "127.0.0.1"

  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private nonisolated let keys: WorkerKeys
  private let server: HTTPServer
  private let needsClientCertificates: Bool
  private let logger: Logger
  /// The API's own listener.
  private let direct: Route
  private var route: Route?

  init(
    _ configuration: NodeConfiguration, server: HTTPServer, address: SocketAddress, keys: WorkerKeys,
    on loop: EventLoop, logger: Logger
  ) {
    let tls = configuration.api.tls
    let direct = Route(endpoint: "\(tls == nil ? "http" : "https")://\(configuration.apiAddress(port: address.port))")
    self.loop = loop
    self.keys = keys
    self.server = server
    self.logger = logger
    self.direct = direct
    needsClientCertificates = tls?.clientCA != nil
    route = tls == nil && address.isLoopback ? direct : nil
  }

  func issue(service: String, runners: [RunnerName]) async -> WorkerCredentials {
    if route == nil {
      do { route = try await listen() } catch {
        logger.error("cannot listen on loopback for worker services", metadata: ["reason": "\(error)"])
      }
    }
    let chosen = route ?? direct
    return WorkerCredentials(
      endpoint: chosen.endpoint, key: keys.issue(service: service, runners: runners), files: chosen.files)
  }

  nonisolated func revoke(_ credentials: WorkerCredentials) { keys.revoke(credentials.key) }

  private func listen() async throws -> Route {
    let days = Self.certificateDays
    let authority = CertificateAuthority(named: "Hero Supervisor worker services", days: days)
    let own = try authority.issue("localhost", for: .node(names: ["localhost"], addresses: [Self.loopback]), days: days)
    var files: [VariableName: [UInt8]] = ["HERO_CA_FILE": authority.certificatePEM]
    var clients: TrustedAuthorities?
    // This listener must not be a way around `api.tls.client_ca`.
    if needsClientCertificates {
      let client = try authority.issue("worker-service", for: .client, days: days)
      files["HERO_TLS_CERTIFICATE"] = client.certificate
      files["HERO_TLS_KEY"] = client.key
      clients = try TrustedAuthorities(pem: authority.certificatePEM)
    }
    let context = try TLSContext.server(TLSIdentity(certificate: own.certificate, key: own.key), clients: clients)
    let address = try await server.listen(on: SocketAddress(host: Self.loopback, port: 0), withOwn: context)
    return Route(endpoint: "https://\(address)", files: files)
  }
}
