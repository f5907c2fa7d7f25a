import Cluster
import EventLoop
import Glibc
import Gossip
import Logging
import NodeSettings
import PostgresJobStore
import Supervisor
import Terminal

/// A node's cluster layer: starts the `ClusterNode`, and reloads its certificates and keys.
actor NodeCluster {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let settings: ClusterConfiguration
  private let name: NodeName
  private let logger: Logger
  /// The DNS lookup of `cluster.advertise` at startup, kept so that a stop request can cancel it.
  private var lookup: Task<SocketAddress?, any Error>?
  /// The running cluster node; `nil` until `join` has opened its port.
  private(set) var node: ClusterNode?
  /// The peer links' current certificates and the problems found in the last reload; `nil` without `cluster.tls`.
  private(set) var linkFiles: (loaded: ClusterTLSFiles.Loaded, problems: [TLSFileProblem])?
  /// The cluster keys in use.
  private(set) var keys: ClusterKeys

  /// Creates the layer without opening a port. Returns `nil` for a standalone node.
  init?(_ settings: ClusterConfiguration, name: NodeName, on loop: EventLoop, logger: Logger) {
    guard settings.isConfigured else { return nil }
    self.settings = settings
    keys = settings.keys
    self.name = name
    self.loop = loop
    self.logger = logger
  }

  /// Creates the actor system, whose remote calls fail until `join` has opened the cluster's port.
  nonisolated func makeSystem() -> ClusterSystem {
    ClusterSystem(node: name.member, loop: loop, errors: SupervisorError.self) {
      [weak self] (peer, message, limit) async throws(ClusterError) in
      guard let cluster = await self?.node else { throw .unreachable(peer, reason: "this node has not joined yet") }
      return try await cluster.send(message, to: peer, within: limit)
    }
  }

  /// Opens the cluster's port and joins through the seeds.
  /// - Parameters:
  ///   - api: the API address to advertise.
  ///   - kept: the lease from before a restart in place.
  ///   - mustStop: called on the loop, with the reason, if this node cannot remain a member.
  func join(
    _ registry: RunnerRegistry, _ system: ClusterSystem, records: RecordKeeper, store: NodeStore, api: String,
    isDrained: Bool, kept: Majority.Kept?, mustStop: @escaping @Sendable (String) -> Void
  ) async throws {
    let cluster: ClusterNode
    do {
      var options = try await options(api: api, store: store)
      options.keptMajority = kept
      cluster = try ClusterNode(
        options, records: records, on: loop, logger: logger,
        // The invocation follows the message's one-byte header.
        server: { await system.carryOut($0, from: 1) },
        onEvent: { event in
          if case .mustStop(let reason) = event { mustStop(reason) }
          registry.handle(event)
        })
      try await cluster.start()
      if isDrained { await cluster.setDraining(true) }
    } catch let error as UVError {
      throw CommandFailure.failed(
        "cannot open the cluster's port \(settings.listen): \(error.message)",
        hints: ["set another address with --cluster or HERO_CLUSTER_LISTEN"])
    }
    node = cluster
    await registry.join(cluster)
  }

  /// Makes `join` stop waiting for DNS or for seeds.
  func cancelJoin() {
    lookup?.cancel()
    if let node { Task(executorPreference: loop) { await node.close() } }
  }

  /// Completes the configured options with addresses, keys and certificates.
  private func options(api: String, store: NodeStore) async throws -> ClusterNode.Configuration {
    var cluster = settings.options
    cluster.listen = try settings.listen.socketAddress
    cluster.keys = settings.keys.reveal()
    if let files = settings.tls {
      do throws(TLSFileFailure) {
        let loaded = try files.load(for: name.rawValue)
        cluster.certificates = loaded.certificates
        linkFiles = (loaded, [])
      } catch {
        throw CommandFailure.usage("\(error)")
      }
      logger.info("peer links authenticate with certificates", metadata: ["certificate": "\(files.certificate)"])
    }
    if let advertise = settings.advertise {
      do {
        // Resolve in a cancellable task, so that SIGTERM does not wait for DNS.
        let lookup = Task(executorPreference: loop) { [loop] in
          try await SocketAddress.resolve(host: advertise.host, port: advertise.port, on: loop).first
        }
        self.lookup = lookup
        cluster.advertise = try await lookup.value
      } catch {
        throw CommandFailure.failed("cannot look up cluster.advertise \(advertise): \(error)")
      }
    }
    if case .postgres(let shared, _) = store { cluster.directory = { try? await shared.peerAddresses() } }
    cluster.settings.keepsVoters = store.embedded != nil
    cluster.api = api
    cluster.version = Program.version
    return cluster
  }

  /// Reloads certificates and cluster keys on SIGHUP.
  func reload() async {
    guard let node else { return }
    await reloadCertificates(of: node)
    await reloadKeys(of: node)
  }

  /// Reloads the certificate and replaces the links, which peers would close when the previous one expires.
  func useRenewedCertificate() async {
    guard let node else { return }
    await reloadCertificates(of: node)
    await node.replaceLinks()
  }

  private func reloadCertificates(of cluster: ClusterNode) async {
    guard let files = settings.tls, let previous = linkFiles?.loaded else { return }
    let (loaded, problems) = files.reload(for: name.rawValue, after: previous)
    linkFiles = (loaded, problems)
    for problem in problems { logger.error(TLSFileProblem.unusableMessage, metadata: ["reason": "\(problem)"]) }
    for warning in loaded.warnings { logger.warning("\(warning)") }
    if let warning = loaded.validity.warning(at: Int64(time(nil))) {
      logger.warning("cluster.tls.certificate: \(warning)")
    }
    await cluster.use(loaded.certificates)
    logger.notice("cluster certificates reloaded")
  }

  private func reloadKeys(of cluster: ClusterNode) async {
    do {
      let (keys, warnings) = try ClusterKeys.load(
        settings.keys.references, environment: processEnvironment())
      for warning in warnings { logger.warning("cluster.keys[\(warning.index)]: \(warning.reason)") }
      try await cluster.use(keys: keys.reveal())
      self.keys = keys
      logger.notice("cluster keys reloaded", metadata: ["keys": "\(keys.reveal().count)"])
    } catch {
      logger.error("cannot reload the cluster keys; the previous keys stay in use", metadata: ["reason": "\(error)"])
    }
  }
}
