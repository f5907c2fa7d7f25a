import Cluster
import EventLoop
import HTTPServer
import Logging
import NodeSettings
import Supervisor
import SupervisorAPI
import TLS

/// Connects worker services, and programs with a key of their own, to this node's API.
///
/// The workers' keys are valid only here. The API's own certificate may name a load balancer, come from a CA that the node
/// does not have, or be replaced while they run. So unless the API is plain HTTP on loopback, the first client opens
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
  private let leases: WorkerLeases
  private let server: HTTPServer
  private let needsClientCertificates: Bool
  private let logger: Logger
  /// The API's own listener.
  private let direct: Route
  private var route: Route?
  private var opening: Task<Void, Never>?
  private(set) var certificates: WorkerCertificates?

  init(
    _ configuration: NodeConfiguration, server: HTTPServer, address: SocketAddress, keys: WorkerKeys,
    leases: WorkerLeases, on loop: EventLoop, logger: Logger
  ) {
    let tls = configuration.api.tls
    let direct = Route(endpoint: "\(tls == nil ? "http" : "https")://\(configuration.apiAddress(port: address.port))")
    self.loop = loop
    self.keys = keys
    self.leases = leases
    self.server = server
    self.logger = logger
    self.direct = direct
    needsClientCertificates = tls?.clientCA != nil
    route = tls == nil && address.isLoopback ? direct : nil
  }

  func issue(service: String, runners: [RunnerName], activity: WorkerActivity) async -> WorkerCredentials {
    let chosen = await openRoute()
    let key = keys.issue(service: service, runners: runners, activity: activity)
    return WorkerCredentials(endpoint: chosen.endpoint, key: key, files: chosen.files)
  }

  /// See `NodeRoute`. Such a program gets neither an API key nor the workers' client certificate.
  func routeVariables() async -> [VariableName: String] {
    if needsClientCertificates { return [:] }
    let chosen = await openRoute()
    var variables: [VariableName: String] = ["HERO_NODE_ENDPOINT": chosen.endpoint]
    variables["HERO_NODE_CA"] = chosen.files["HERO_CA_FILE"].map { String(decoding: $0, as: UTF8.self) }
    return variables
  }

  /// Concurrent callers share one listener, since a restart in place keeps only one.
  private func openRoute() async -> Route {
    if route == nil, opening == nil { opening = Task(executorPreference: loop) { await self.openListener() } }
    await opening?.value
    return route ?? direct
  }

  private func openListener() async {
    do { try await listen(with: Self.makeCertificates()) } catch {
      logger.error("cannot listen on loopback for worker services", metadata: ["reason": "\(error)"])
    }
    opening = nil
  }

  nonisolated func restore(_ key: String, service: String, runners: [RunnerName], activity: WorkerActivity) {
    keys.admit(key, service: service, runners: runners, activity: activity)
  }

  nonisolated func revoke(_ key: String) { keys.revoke(key) }

  func end(_ abandoned: [WorkLease], isPlanned: Bool) async { await leases.abandon(abandoned, isPlanned: isPlanned) }

  /// Opens the loopback listener. After a restart in place, it gets its former socket and certificates.
  func listen(with certificates: WorkerCertificates) async throws {
    var files: [VariableName: [UInt8]] = ["HERO_CA_FILE": certificates.authority.bytes]
    var clients: TrustedAuthorities?
    // This listener must not be a way around `api.tls.client_ca`.
    if needsClientCertificates {
      files["HERO_TLS_CERTIFICATE"] = certificates.client.bytes
      files["HERO_TLS_KEY"] = certificates.clientKey.bytes
      clients = try TrustedAuthorities(pem: certificates.authority.bytes)
    }
    let identity = try TLSIdentity(certificate: certificates.server.bytes, key: certificates.serverKey.bytes)
    let context = try TLSContext.server(identity, clients: clients)
    let address = try await server.listen(on: SocketAddress(host: Self.loopback, port: 0), withOwn: context)
    (route, self.certificates) = (Route(endpoint: "https://\(address)", files: files), certificates)
  }

  private static func makeCertificates() throws -> WorkerCertificates {
    let days = certificateDays
    let authority = CertificateAuthority(named: "Hero Supervisor worker services", days: days)
    let own = try authority.issue("localhost", for: .node(names: ["localhost"], addresses: [loopback]), days: days)
    let client = try authority.issue("worker-service", for: .client, days: days)
    return WorkerCertificates(
      authority: WireBytes(authority.certificatePEM), server: WireBytes(own.certificate), serverKey: WireBytes(own.key),
      client: WireBytes(client.certificate), clientKey: WireBytes(client.key))
  }
}

/// Makes a job with a key wait for the API, since a node starts its first jobs before it listens.
struct PendingNodeRoute: NodeRoute {
  /// `nil` if the node has failed to start.
  let access: Promise<NodeWorkerAccess?>

  func variables() async -> [VariableName: String] { await access.value()?.routeVariables() ?? [:] }
}

/// The PEM files of the workers' loopback listener. They are a part of `Handover`.
struct WorkerCertificates {
  let authority, server, serverKey, client, clientKey: WireBytes
}

extension WorkerCertificates: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: authority, server, serverKey, client, clientKey) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (authority, server, serverKey, client, clientKey) = try reader.values()
  }
}
