import Cluster
import Configuration
import Gossip
import HTTPServer
import Supervisor
import SupervisorAPI

// The metrics of a node's components, for `GET /metrics`.

extension Node {
  func families(_ store: NodeStore, _ registry: RunnerRegistry) async -> [Metrics.Family] {
    guard let server else { return [] }
    let http = await server.statistics
    let lag = lag.map { [Metrics.Family("hero_loop_lag_seconds", "How late the event loop ran its timers.", $0.times)] }
    let membership = await cluster?.families(registry) ?? []
    return await membership + store.families() + auditFamilies() + tlsFamilies(http.handshakes)
      + (lag ?? []) + (webhooks?.families ?? [])
      + ProcessMetrics.families(started: started) + [
        .init(
          "hero_job_containment", "gauge", "1 for the mechanism that tracks a job's processes.",
          [([("means", groups == nil ? "subreaper" : "control_group")], 1)]),
        .init(
          "hero_job_sandbox", "gauge",
          "1 for each executor whose jobs run in a sandbox, by the network that they have.",
          configuration.executors.compactMap { executor in
            executor.sandbox.map {
              ([("executor", executor.name.rawValue), ("network", $0.hasNetwork ? "node" : "none")], 1)
            }
          }),
        .init("hero_http_connections", "gauge", "Open connections.", Double(http.open)),
        .init(
          "hero_http_connections_limit", "gauge", "Connections that this node accepts at a time.",
          Double(configuration.api.server.maxConnections)),
        .init("hero_http_websockets", "gauge", "Open connections that are WebSockets.", Double(http.webSockets)),
        .init(
          "hero_http_unread_websockets_total", "counter",
          "WebSocket connections that were cut off since their clients did not read.", Double(http.unreadWebSockets)),
        .init("hero_http_connections_total", "counter", "Accepted connections.", Double(http.accepted)),
        .init("hero_http_requests_total", "counter", "Requests that reached the API.", Double(http.requests)),
        .init("hero_http_received_bytes_total", "counter", "Bytes from clients.", Double(http.bytesIn)),
        .init("hero_http_sent_bytes_total", "counter", "Bytes to clients.", Double(http.bytesOut)),
        .init(
          "hero_http_refused_total", "counter", "Requests that the server turned away, by status.",
          http.refused.sorted { $0.key < $1.key }.map { ([("status", String($0.key))], Double($0.value)) }),
        .init(
          "hero_http_abandoned_total", "counter", "Requests that ended because their client had closed the connection.",
          Double(http.abandoned)),
        .init(
          "hero_http_cut_off_total", "counter",
          "Streamed responses aborted by an error.",
          Double(http.cutOff)),
      ]
      + budgetFamilies([
        ("requests", http.requestBudget), ("answers", http.answerBudget), ("handshakes", http.handshakeBudget),
      ])
  }

  private func budgetFamilies(_ budgets: [(of: String, ByteBudget)]) -> [Metrics.Family] {
    func samples<Value: BinaryInteger>(
      _ known: KeyPath<ByteBudget, Value>, _ unauthenticated: KeyPath<ByteBudget, Value>
    )
      -> [(labels: [(String, String)], value: Double)]
    {
      budgets.flatMap { of, budget in
        [
          (labels: [("of", of), ("key", "yes")], value: Double(budget[keyPath: known])),
          (labels: [("of", of), ("key", "no")], value: Double(budget[keyPath: unauthenticated])),
        ]
      }
    }
    return [
      .init(
        "hero_http_buffered_bytes", "gauge",
        "Bytes held for requests, answers and TLS handshakes under way, by whether their clients have shown a valid key.",
        samples(\.known, \.unauthenticated)),
      .init(
        "hero_http_buffered_bytes_limit", "gauge",
        "The buffer limit for all clients, and for those without a key.",
        samples(\.limit, \.unauthenticatedLimit)),
      .init(
        "hero_http_buffer_refusals_total", "counter",
        "Buffer reservations refused at the limit.",
        samples(\.refusedKnown, \.refusedUnauthenticated)),
    ]
  }

  private func auditFamilies() -> [Metrics.Family] {
    guard let counts = audit?.statistics else { return [] }
    return [
      .init("hero_audit_lines_total", "counter", "Lines of the audit file.", Double(counts.writtenLines)),
      .init(
        "hero_audit_lost_lines_total", "counter", "Lines that could not be written to the audit file.",
        Double(counts.lostLines)),
    ]
  }

  private func tlsFamilies(_ handshakes: TLSHandshakeStatistics) -> [Metrics.Family] {
    guard let certificate else { return [] }
    return [
      .init(
        "hero_tls_certificate_expiry_timestamp_seconds", "gauge",
        "When the certificate of the API expires, in seconds since 1970.", Double(certificate.validity.notAfter)),
      .unusedFiles("hero_tls_certificate_files_unused", certificate.problems),
      .init(
        "hero_tls_handshakes_total", "counter", "TLS handshakes with clients that were completed.",
        Double(handshakes.completed)),
      .init(
        "hero_tls_resumed_total", "counter", "TLS handshakes that resumed a session.",
        Double(handshakes.resumed)),
      .init(
        "hero_tls_failed_handshakes_total", "counter", "TLS handshakes with clients that failed, by reason.",
        handshakes.failed.sorted { $0.key < $1.key }.map { ([("reason", $0.key)], Double($0.value)) }),
    ]
  }
}

extension Metrics.Family {
  fileprivate static func unusedFiles(_ name: String, _ problems: [TLSFileProblem]) -> Metrics.Family {
    .init(
      name, "gauge", "TLS files that failed to reload; their previous contents stay in use.",
      Double(Set(problems.map(\.setting)).count))
  }
}

extension NodeCluster {
  private var linkCertificateFamilies: [Metrics.Family] {
    guard let (loaded, problems) = linkFiles else { return [] }
    return [
      .init(
        "hero_cluster_certificate_expiry_timestamp_seconds", "gauge",
        "When the certificate of the peer links expires, in seconds since 1970; absent without cluster.tls.",
        Double(loaded.validity.notAfter)),
      .init(
        "hero_cluster_revocations_expiry_timestamp_seconds", "gauge",
        "When the revocation list of the peer links is out of date, in seconds since 1970.",
        (loaded.revocations?.notAfter).map { [([], Double($0))] } ?? []),
      .unusedFiles("hero_cluster_certificate_files_unused", problems),
    ]
  }

  fileprivate func families(_ registry: RunnerRegistry) async -> [Metrics.Family] {
    guard let cluster = node else { return [] }
    let status = await registry.clusterStatus()
    let gossip = await cluster.statistics
    let faults = await cluster.pathFaults
    let verdicts = await cluster.verdicts
    return linkCertificateFamilies + [
      .init(
        "hero_cluster_members", "gauge", "Members by state, as this node sees them.",
        status.members.sorted { $0.key < $1.key }.map { ([("state", $0.key)], Double($0.value)) }),
      .init(
        "hero_cluster_call_seconds",
        "Duration of calls to peers, except waits for a job or an event.",
        registry.peerCalls),
      .init("hero_cluster_links", "gauge", "Peers with a link to this node.", Double(await cluster.linked.count)),
      .init(
        "hero_cluster_path_faults", "gauge", "Broken network paths between this node and live members.",
        [PathFault.Kind.noLink, .noUDPFrom, .noUDPTo].map { kind in
          ([("kind", "\(kind.label)")], Double(faults.count { $0.kind == kind }))
        }),
      .init(
        "hero_cluster_isolated_seconds", "gauge",
        "How long no live peer has been able to call this node; 0 when one can.",
        Double((await cluster.isolation ?? .zero).components.seconds)),
      .init(
        "hero_cluster_alone", "gauge", "1 while this node cannot join any known peer.",
        status.joinFailure == nil ? 0 : 1),
      .init(
        "hero_cluster_health_score", "gauge", "Lifeguard local health score; 0 is healthy.", Double(status.health)),
      .init(
        "hero_cluster_suspicions_total", "counter", "Members that this node suspected of having failed.",
        Double(verdicts.suspicions)),
      .init(
        "hero_cluster_false_alarms_total", "counter", "Suspects that turned out to be alive.",
        Double(verdicts.falseAlarms)),
      .init("hero_cluster_failures_total", "counter", "Members that failed.", Double(verdicts.failures)),
      .init(
        "hero_cluster_refutations_total", "counter", "Suspicions that this node refuted.",
        Double(verdicts.refutations)),
      .init(
        "hero_cluster_adopted_runners_total", "counter", "Runners that this node took over from nodes that were gone.",
        Double(registry.measurements.adoptions)),
      .init("hero_cluster_runners", "gauge", "Runners of the whole cluster.", Double(status.runners)),
      .init(
        "hero_cluster_unavailable_runners", "gauge", "Runners without a live owner.", Double(status.unavailableRunners)),
      .init(
        "hero_cluster_handover_jobs", "gauge", "Jobs here that wait for the new owner of their runner.",
        Double(status.jobsToTransfer)),
      .init(
        "hero_cluster_jobs_in_doubt", "gauge", "Jobs that another node may have moved here, awaiting its confirmation.",
        Double(status.jobsInDoubt)),
      .init(
        "hero_gossip_packets_total", "counter", "Datagrams between members.",
        [([("direction", "in")], Double(gossip.receivedPackets)), ([("direction", "out")], Double(gossip.sentPackets))]),
      .init(
        "hero_gossip_bytes_total", "counter", "Bytes of datagrams between members.",
        [([("direction", "in")], Double(gossip.receivedBytes)), ([("direction", "out")], Double(gossip.sentBytes))]),
      .init(
        "hero_gossip_dropped_packets_total", "counter",
        "Dropped datagrams: unauthenticated, malformed, replayed, or refused by the system when sent.",
        [
          ([("reason", "foreign")], Double(gossip.foreignPackets)),
          ([("reason", "malformed")], Double(gossip.malformedPackets)),
          ([("reason", "repeated")], Double(gossip.repeatedPackets)),
          ([("reason", "unsent")], Double(gossip.failedSends)),
        ]),
      .init(
        "hero_gossip_refused_counters_total", "counter",
        "Updates refused because a counter was implausibly high.",
        Double(await cluster.refusedCounterJumps)),
    ]
  }
}
