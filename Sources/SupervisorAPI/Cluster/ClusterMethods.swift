import JSONRPC
import Supervisor

// Methods that inspect and administer the cluster and its nodes.

extension SupervisorAPI {
  var clusterMethods: [String: Method<APICall>] {
    [
      "cluster.members": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        return .array(await registry.membership.members().map(JSON.member))
      },
      "cluster.status": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        async let spaces = registry.survey.spaces()
        let isolation = await registry.survey.isolations()
        return .clusterStatus(
          await registry.membership.clusterStatus(), isBalanced: await registry.maintenance.isBalanced, isolation,
          await spaces,
          isPaused: registry.catalog.isHeld,
          draining: await registry.membership.members().filter { $0.isDraining && $0.state == "alive" }.map(\.name),
          replaced: await registry.membership.replacedMembers().map(\.nodeName).sorted(),
          oldestRelease: await writers.records.oldestRelease)
      },
      "cluster.problems": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let (problems, unreachable) = await registry.problems.ofCluster()
        let list = problems.filter { grant.allows($0.problem) }.map { JSON.problem($0, for: grant) }
        return call.marking(["problems": .array(list)], lacking: unreachable)
      },
      "cluster.attention": attentionMethod,
      "cluster.slots": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        let (nodes, unreachable) = await registry.survey.activities()
        call.add(unreachable: unreachable)
        let hasClusterRunner = nodes.contains(where: \.slots.ownsClusterRunner)
        return .array(
          nodes.map { activity -> JSON in
            let usage = activity.slots
            var entry: JSONObject = [
              "node": .string(usage.node.rawValue), "used": .int(Int64(usage.used)), "total": .int(Int64(usage.total)),
              "capped": .bool(usage.isCapConfigured || hasClusterRunner),
              "limit": .int(Int64(activity.limit(hasClusterRunner: hasClusterRunner))),
            ]
            if let load = activity.resources {
              entry["resources"] = load.json
              entry["memory_enforced"] = .bool(load.enforcesMemory)
            }
            return .object(entry)
          })
      },
      "node.history": Method(parameters: ["node"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        let node: NodeName? = try params.optionalName("node")
        let (minutes, unreachable) = try await mapErrors { () async throws(SupervisorError) in
          try await registry.survey.history(of: node)
        }
        var history = JSON.history(minutes).objectValue ?? [:]
        if let start = await registry.survey.recentStart(of: node) { history["partial_before"] = JSON.time(start) }
        return call.marking(.object(history), lacking: unreachable)
      },
      "node.drain": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "node", "undo"])
        let node: NodeName = try params.name("node")
        let undo = try params.bool("undo", default: false)
        try await mapErrors { () async throws(SupervisorError) in
          try await registry.membership.drainNode(node, undo: undo)
        }
        return .null
      },
      "cluster.forget": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "node", "dead"])
        let node: NodeName = try params.name("node")
        let isDead = try params.bool("dead", default: false)
        try await mapErrors { () async throws(SupervisorError) in
          try await isDead ? registry.membership.forgetDeadNode(node) : registry.membership.forgetNode(node)
        }
        return .null
      },
      "store.confirm_clock": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret"])
        return ["confirmed_seconds": .int(await confirmClock() / 1000)]
      },
      "runner.move": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name", "node"])
        let name: RunnerName = try params.name("name")
        let node: NodeName = try params.name("node")
        try await mapErrors { () async throws(SupervisorError) in try await registry.maintenance.move(name, to: node) }
        return .null
      },
    ]
  }
}

extension JSON {
  /// Encodes the history as one array per statistic, with one element per minute.
  fileprivate static func history(_ minutes: [JobMinute]) -> JSON {
    func mean(_ milliseconds: Int, _ count: Int) -> JSON {
      count == 0 ? .null : .double((Double(milliseconds) / Double(count)).rounded() / 1000)
    }
    return [
      "since": time(minutes.first.map { Timestamp(milliseconds: Int64($0.minute) * 60_000) }),
      "completed": .array(minutes.map { .int(Int64($0.completed)) }),
      "failed": .array(minutes.map { .int(Int64($0.failed)) }),
      "wait_seconds": .array(minutes.map { mean($0.waitedMilliseconds, $0.started) }),
      "run_seconds": .array(minutes.map { mean($0.ranMilliseconds, $0.ran) }),
    ]
  }

  fileprivate static func problem(_ open: OpenProblem, for grant: Grant) -> JSON {
    [
      "kind": .string(open.problem.kind.rawValue), "subject": .string(open.problem.subject), "since": time(open.since),
      "cause": .string(open.problem.cause),
      "remedy": .string(grant.remedy(for: open.problem)),
      "reported_by": nodeNames(open.reporters),
    ]
  }

  fileprivate static func member(_ member: ClusterMember) -> JSON {
    [
      "name": .string(member.name.rawValue), "state": .string(member.state), "address": .string(member.address),
      "api": .string(member.api), "incarnation": .int(Int64(clamping: member.incarnation)),
      "zone": .string(member.zone), "labels": .array(member.labels.map(JSON.string)),
      "version": .string(member.version), "runners": .int(Int64(member.runners)),
      "since": time(member.since), "draining": .bool(member.isDraining),
      "problems": .array(member.problems.map(JSON.string)),
    ]
  }

  fileprivate static func clusterStatus(
    _ status: ClusterStatus, isBalanced: Bool, _ isolation: [NodeIsolation], _ spaces: [NodeSpace], isPaused: Bool,
    draining: [NodeName], replaced: [NodeName], oldestRelease: String
  ) -> JSON {
    func names(_ names: [NodeName]) -> JSON { .array(names.map { .string($0.rawValue) }) }
    let members = status.members.map { (key: $0.key, value: JSON.int(Int64($0.value))) }.sorted { $0.key < $1.key }
    let nodes: Int = status.members.filter { $0.key != "left" }.map(\.value).reduce(0, +)
    let failover = FailoverAdvice(isStoreShared: status.sharedStore != nil, nodes: nodes)
    return [
      "node": .string(status.node.rawValue), "cluster": .string(status.cluster),
      "members": .object(JSONObject(members: members)),
      "runners": [
        "owned": .int(Int64(status.ownedRunners)), "total": .int(Int64(status.runners)),
        "unavailable": .int(Int64(status.unavailableRunners)),
      ],
      "unreachable": names(status.unreachable), "health": .int(Int64(status.health)),
      "ready": .bool(status.unreadiness == nil), "reason": status.unreadiness.map(JSON.string) ?? .null,
      "handover": [
        "jobs": .int(Int64(status.jobsToTransfer)), "in_doubt": .int(Int64(status.jobsInDoubt)),
      ], "store": store(status.sharedStore), "links": .array(status.pathFaults.map(link)),
      "alone": status.joinFailure.map(JSON.string) ?? .null, "balanced": .bool(isBalanced), "isolation": isolation.json,
      "disks": .array(spaces.map(\.json)), "paused": .bool(isPaused), "draining": names(draining),
      "failover": failover.json, "oldest_release": .string(oldestRelease), "replaced": names(replaced),
    ]
  }

  /// Encodes a path fault: traffic from the member `from` does not reach the member `to`.
  private static func link(_ report: ReportedFault) -> JSON {
    let (from, to) = report.ends
    return [
      "from": .string(from.rawValue), "to": .string(to.rawValue),
      "missing": report.fault.kind == .noLink ? "link" : "udp", "seen_by": .string(report.observer.rawValue),
      "reason": .string(report.fault.reason),
    ]
  }

  private static func store(_ status: SharedStoreStatus?) -> JSON {
    guard let status else { return ["shared": false] }
    let lease = status.leaseRemaining.map { JSON.double(max(0, ($0 / .milliseconds(100)).rounded() / 10)) }
    return [
      "shared": true, "lease_remaining_seconds": lease ?? .null, "schema": .int(Int64(status.schema)),
      "known_schema": .int(Int64(status.knownSchema)), "connections_made": .int(Int64(status.connectionsMade)),
    ]
  }
}
