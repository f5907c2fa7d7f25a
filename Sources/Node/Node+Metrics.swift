import Cluster
import Gossip
import HTTPServer
import NodeSettings
import Supervisor
import SupervisorAPI

// The metrics of a node's components, for `GET /metrics`.

extension Node {
  /// Returns the metric families of the node's components; empty until the API listens.
  func families(_ store: NodeStore, _ registry: RunnerRegistry) async -> [Metrics.Family] {
    guard let server else { return [] }
    let http = await server.statistics
    let lag = lag.map { [Metrics.Family("hero_loop_lag_seconds", "How late the event loop ran its timers.", $0.times)] }
    let membership = await cluster?.families(registry) ?? []
    var leading = membership + [scheduleFamily(registry.schedules), problemFamily(registry.problems.own)]
    leading += await registry.serviceFamilies()
    let storage = await store.families() + registry.survey.space().families
    return await leading + storage + auditFamilies() + outputFamilies() + tlsFamilies(http.handshakes)
      + (lag ?? []) + (webhooks?.families ?? [])
      + ProcessMetrics.families(started: started) + [
        .init(
          "hero_job_containment", "gauge", "1 for the mechanism that tracks a job's processes.",
          [([("means", groups == nil ? "subreaper" : "control_group")], 1)]),
        .init(
          "hero_job_sandbox", "gauge",
          "1 for each executor whose jobs run in a sandbox, by network mode.",
          configuration.executors.compactMap { executor in
            executor.sandbox.map {
              ([("executor", executor.name.rawValue), ("network", $0.hasNetwork ? "node" : "none")], 1)
            }
          }),
        .counter(
          "hero_log_dropped_lines_total", "Log lines dropped while standard error was blocked.", ProcessLog.droppedLines
        ),
        .gauge("hero_http_connections", "Open connections.", http.open),
        .gauge(
          "hero_http_connections_limit", "Maximum concurrent connections.",
          configuration.api.server.maxConnections),
        .gauge("hero_http_websockets", "Open connections that are WebSockets.", http.webSockets),
        .counter(
          "hero_http_unread_websockets_total",
          "WebSocket connections closed because the client stopped reading.", http.unreadWebSockets),
        .counter("hero_http_connections_total", "Accepted connections.", http.accepted),
        .counter("hero_http_requests_total", "Requests that reached the API.", http.requests),
        .counter("hero_http_received_bytes_total", "Bytes from clients.", http.bytesIn),
        .counter("hero_http_sent_bytes_total", "Bytes to clients.", http.bytesOut),
        .init(
          "hero_http_refused_total", "counter", "Rejected requests, by status.",
          http.refused.sorted { $0.key < $1.key }.map { ([("status", String($0.key))], Double($0.value)) }),
        .counter(
          "hero_http_abandoned_total", "Requests that ended because their client had closed the connection.",
          http.abandoned),
        .counter("hero_http_cut_off_total", "Streamed responses aborted by an error.", http.cutOff),
      ]
      + budgetFamilies([
        ("requests", http.requestBudget), ("answers", http.answerBudget), ("handshakes", http.handshakeBudget),
      ])
  }

  private func problemFamily(_ problems: [OpenProblem]) -> Metrics.Family {
    let samples = problems.map { open -> Metrics.Sample in
      ([("kind", open.problem.kind.rawValue), ("subject", open.problem.subject)], 1)
    }
    return .init("hero_problem", "gauge", "1 for each problem that this node reports.", samples)
  }

  private func scheduleFamily(_ schedules: ScheduleDirectory) -> Metrics.Family {
    let problems = schedules.problems
    let samples = schedules.all.map { entry -> Metrics.Sample in
      ([("schedule", entry.schedule.name.rawValue)], problems[entry.schedule.name] == nil ? 0 : 1)
    }
    return .init("hero_schedule_failing", "gauge", "1 while a schedule cannot create or start jobs.", samples)
  }

  private func budgetFamilies(_ budgets: [(of: String, ByteBudget)]) -> [Metrics.Family] {
    func samples<Value: BinaryInteger>(
      _ known: KeyPath<ByteBudget, Value>, _ unauthenticated: KeyPath<ByteBudget, Value>
    ) -> [(labels: [(String, String)], value: Double)] {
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
        "Bytes held for requests, responses and TLS handshakes in flight, by whether the client is authenticated.",
        samples(\.authenticated, \.unauthenticated)),
      .init(
        "hero_http_buffered_bytes_limit", "gauge",
        "The buffer limit for all clients, and for those without a key.",
        samples(\.limit, \.unauthenticatedLimit)),
      .init(
        "hero_http_buffer_refusals_total", "counter",
        "Buffer reservations refused at the limit.",
        samples(\.refusedAuthenticated, \.refusedUnauthenticated)),
    ]
  }

  private func auditFamilies() -> [Metrics.Family] {
    guard let counts = audit?.statistics else { return [] }
    return [
      .counter("hero_audit_lines_total", "Lines of the audit file.", counts.writtenLines),
      .counter("hero_audit_lost_lines_total", "Lines that could not be written to the audit file.", counts.lostLines),
    ]
  }

  private func outputFamilies() -> [Metrics.Family] {
    guard let counts = output?.file.statistics else { return [] }
    return [
      .counter("hero_output_file_lines_total", "Lines of the output file.", counts.writtenLines),
      .counter(
        "hero_output_file_lost_lines_total", "Lines that could not be written to the output file.", counts.lostLines),
    ]
  }

  private func tlsFamilies(_ handshakes: TLSHandshakeStatistics) -> [Metrics.Family] {
    guard let certificate else { return [] }
    return [
      .gauge(
        "hero_tls_certificate_expiry_timestamp_seconds",
        "When the certificate of the API expires, in seconds since 1970.", certificate.validity.notAfter),
      .failedReloads("hero_tls_certificate_files_unused", certificate.problems),
      .counter("hero_tls_handshakes_total", "TLS handshakes with clients that were completed.", handshakes.completed),
      .counter("hero_tls_resumed_total", "TLS handshakes that resumed a session.", handshakes.resumed),
      .init(
        "hero_tls_failed_handshakes_total", "counter", "TLS handshakes with clients that failed, by reason.",
        handshakes.failed.sorted { $0.key < $1.key }.map { ([("reason", $0.key)], Double($0.value)) }),
    ]
  }
}

extension Metrics.Family {
  static func counter(_ name: String, _ help: String, _ value: some BinaryInteger) -> Metrics.Family {
    .init(name, "counter", help, Double(value))
  }

  static func gauge(_ name: String, _ help: String, _ value: some BinaryInteger) -> Metrics.Family {
    .init(name, "gauge", help, Double(value))
  }

  fileprivate static func failedReloads(_ name: String, _ problems: [TLSFileProblem]) -> Metrics.Family {
    .gauge(
      name, "TLS files that failed to reload; their previous contents stay in use.", Set(problems.map(\.setting)).count)
  }
}

extension NodeCluster {
  private var linkCertificateFamilies: [Metrics.Family] {
    guard let (loaded, problems) = linkFiles else { return [] }
    return [
      .gauge(
        "hero_cluster_certificate_expiry_timestamp_seconds",
        "When the certificate of the peer links expires, in seconds since 1970; absent without cluster.tls.",
        loaded.validity.notAfter),
      .init(
        "hero_cluster_revocations_expiry_timestamp_seconds", "gauge",
        "When the revocation list of the peer links expires, in seconds since 1970.",
        (loaded.revocations?.notAfter).map { [([], Double($0))] } ?? []),
      .failedReloads("hero_cluster_certificate_files_unused", problems),
    ]
  }

  fileprivate func families(_ registry: RunnerRegistry) async -> [Metrics.Family] {
    guard let cluster = node else { return [] }
    let status = await registry.membership.clusterStatus()
    let gossip = await cluster.statistics
    let faults = await cluster.pathFaults
    let isLast = await registry.membership.isLastMember()
    let replaced = await registry.membership.replacedMembers().count {
      registry.view.ownership.members[$0]?.state == .failed
    }
    let verdicts = await cluster.verdicts
    return linkCertificateFamilies + [
      .init(
        "hero_cluster_members", "gauge", "Members by state, as this node sees them.",
        status.members.sorted { $0.key < $1.key }.map { ([("state", $0.key)], Double($0.value)) }),
      .init(
        "hero_cluster_call_seconds",
        "Duration of calls to peers, except waits for a job or an event.",
        registry.peerCalls),
      .gauge("hero_cluster_replaced_members", "Failed members whose place a new node has taken.", replaced),
      .gauge("hero_cluster_links", "Peers with a link to this node.", await cluster.linked.count),
      .init(
        "hero_cluster_path_faults", "gauge", "Broken network paths between this node and live members.",
        [PathFault.Kind.noLink, .noUDPFrom, .noUDPTo].map { kind in
          ([("kind", "\(kind.label)")], Double(faults.count { $0.kind == kind }))
        }),
      .gauge(
        "hero_cluster_isolated_seconds", "How long no live peer has been able to call this node; 0 when one can.",
        (await cluster.isolation ?? .zero).components.seconds),
      .init(
        "hero_cluster_alone", "gauge", "1 while this node cannot join any known peer.",
        status.joinFailure == nil || isLast ? 0 : 1),
      .gauge("hero_cluster_health_score", "Lifeguard local health score; 0 is healthy.", status.health),
      .counter(
        "hero_cluster_suspicions_total", "Members that this node suspected of having failed.", verdicts.suspicions),
      .counter("hero_cluster_false_alarms_total", "Suspects that turned out to be alive.", verdicts.falseAlarms),
      .counter("hero_cluster_failures_total", "Members that failed.", verdicts.failures),
      .counter("hero_cluster_refutations_total", "Suspicions that this node refuted.", verdicts.refutations),
      .counter(
        "hero_cluster_adopted_runners_total", "Runners that this node took over from nodes that were gone.",
        registry.context.measurements.adoptions),
      .gauge("hero_cluster_runners", "Runners of the whole cluster.", status.runners),
      .gauge("hero_cluster_unavailable_runners", "Runners without a live owner.", status.unavailableRunners),
      .gauge(
        "hero_cluster_handover_jobs", "Jobs awaiting transfer to their runner's new owner.", status.jobsToTransfer),
      .gauge(
        "hero_cluster_jobs_in_doubt", "Jobs that another node may have moved here, awaiting its confirmation.",
        status.jobsInDoubt),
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
      .counter(
        "hero_gossip_refused_counters_total", "Updates refused because a counter was implausibly high.",
        await cluster.refusedCounterJumps),
    ]
  }
}
