import Cluster
import Configuration
import EventLoop
import ExactText
import Glibc
import Gossip
import Supervisor
import Terminal

// Configures and starts the node's `ClusterNode`, and handles its events.

extension Node {
  /// Calls to other nodes go through the cluster, once there is one.
  func clusterSystem() -> ClusterSystem {
    ClusterSystem(
      node: configuration.nodeName.member, loop: loop, errors: SupervisorError.self,
      functions: NodeSupervisor.frequentFunctions
    ) {
      [weak self] (peer, message, limit) async throws(ClusterError) in
      guard let cluster = await self?.cluster else { throw .unreachable(peer, reason: "this node has not joined yet") }
      return try await cluster.send(message, to: peer, within: limit)
    }
  }

  func join(_ registry: RunnerRegistry, _ system: ClusterSystem, api: SocketAddress) async throws {
    let settings = configuration.cluster
    let cluster: ClusterNode
    do {
      cluster = try ClusterNode(
        try await clusterConfiguration(api), records: records, on: loop, logger: logger,
        server: { await system.carryOut($0, from: 1) },
        onEvent: { [weak self] event in
          if case .mustStop(let reason) = event { self?.assumeIsolated { $0.mustStop(reason) } }
          registry.happened(event)
        })
      try await cluster.start()
    } catch let error as UVError {
      throw CommandFailure(
        message: "cannot open the cluster's port \(settings.listen): \(error.message)",
        hints: ["name another address with --cluster or HERO_CLUSTER_LISTEN"], status: .failed)
    }
    self.cluster = cluster
    await registry.join(cluster)
  }

  /// Publishes this node's labels as a replicated record, for runner placement to match against.
  func publishLabels() async throws(CommandFailure) {
    let settings = configuration.cluster
    let place = settings.options.zone.isEmpty ? [] : ["zone=\(settings.options.zone)"]
    let body = LabelDirectory.body(NodeLabels(settings.labels + ["node=\(configuration.nodeName)"] + place))
    guard body.count <= Record.maximumBodyBytes else {
      throw CommandFailure(
        message: "cluster.labels take \(body.count) bytes, and there is room for \(Record.maximumBodyBytes)",
        status: .usage)
    }
    let subject = Record.Subject(kind: LabelDirectory.kind, name: ExactText(configuration.nodeName.rawValue))
    do throws(RecordsUnwritable) {
      _ = try await records?.change(subject) { (known, _) throws(Never) in
        known?.isRemoved == false && known?.body == body ? nil : .state(body: body)
      }
    } catch {
      logger.warning("cannot write down the labels of this node", metadata: ["reason": "\(error.reason)"])
    }
  }

  private func clusterConfiguration(_ api: SocketAddress) async throws -> ClusterNode.Configuration {
    let settings = configuration.cluster
    var cluster = settings.options
    cluster.listen = try settings.listen.socketAddress
    // Without a key the node listens only on loopback, which is trusted, so it uses a well-known all-zero key.
    cluster.keys = settings.keys.isEmpty ? [[UInt8](repeating: 0, count: Keyring.keyBytes)] : settings.keys.reveal()
    if let files = settings.tls {
      do throws(TLSFileFailure) {
        let loaded = try files.load(for: configuration.nodeName.rawValue)
        cluster.certificates = loaded.certificates
        linkFiles = (loaded, [])
      } catch {
        throw CommandFailure(message: "\(error)", status: .usage)
      }
      logger.info("peer links are made by certificates", metadata: ["certificate": "\(files.certificate)"])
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
        throw CommandFailure(message: "cannot look up cluster.advertise \(advertise): \(error)", status: .failed)
      }
    }
    cluster.api = "\(certificate == nil ? "" : "https://")\(api.reachable(on: loop))"
    cluster.version = Program.version
    return cluster
  }

  private func mustStop(_ reason: String) {
    guard failure == nil else { return }
    logger.critical("the node stops", metadata: ["reason": "\(reason)"])
    failure = CommandFailure(message: reason, status: .failed)
    untilStop.resumeAll()
  }

  /// Reloads certificates and cluster keys on SIGHUP.
  func reload() async {
    if cluster == nil, certificate == nil {
      return logger.info("SIGHUP: nothing to read again, this node has no cluster and no api.tls")
    }
    if let certificate { await server?.use(certificate.reload()) }
    if let cluster {
      await reloadCertificates(of: cluster)
      await reloadKeys(of: cluster)
    }
  }

  private func reloadCertificates(of cluster: ClusterNode) async {
    guard let files = configuration.cluster.tls, let present = linkFiles?.loaded else { return }
    let (loaded, problems) = files.reload(for: configuration.nodeName.rawValue, after: present)
    linkFiles = (loaded, problems)
    for problem in problems { logger.error(TLSFileProblem.notTaken, metadata: ["reason": "\(problem)"]) }
    for warning in loaded.warnings { logger.warning("\(warning)") }
    if let warning = loaded.validity.warning(at: Int64(time(nil))) {
      logger.warning("cluster.tls.certificate: \(warning)")
    }
    await cluster.use(loaded.certificates)
    logger.notice("the certificates of the cluster were read again")
  }

  /// The notice in `/ready` about unusable or outdated TLS files. It names settings, never paths.
  var certificateRemark: String? {
    let unused = Set(((linkFiles?.problems ?? []) + (certificate?.problems ?? [])).map(\.setting)).sorted()
    let now = Int64(time(nil))
    let outdated = [
      ("cluster.tls.crl", linkFiles?.loaded.revocations), ("api.tls.client_crl", certificate?.revocations),
    ].filter { $0.1?.outOfForce(at: now) != nil }.map(\.0)
    let remarks = [("not taken from its file, see the log", unused), ("out of date", outdated)]
      .filter { !$0.1.isEmpty }.map { "\($0.0): \($0.1.joined(separator: ", "))" }
    return remarks.isEmpty ? nil : remarks.joined(separator: "; ")
  }

  private func reloadKeys(of cluster: ClusterNode) async {
    do {
      let (keys, warnings) = try ClusterKeys.load(
        configuration.cluster.keys.references, environment: processEnvironment())
      for warning in warnings { logger.warning("cluster.keys[\(warning.index)]: \(warning.reason)") }
      guard !keys.isEmpty else { return logger.info("SIGHUP: there are no keys to read again") }
      try await cluster.use(keys: keys.reveal())
      logger.notice("the keys of the cluster were read again", metadata: ["keys": "\(keys.reveal().count)"])
    } catch {
      logger.error("the keys of the cluster stay as they are", metadata: ["reason": "\(error)"])
    }
  }
}
