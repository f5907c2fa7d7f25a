import Cluster
import Glibc
import Gossip
import NodeSettings
import Supervisor
import SupervisorAPI
import Webhooks

/// Finds what is wrong with the parts of a node that lie above the registry.
struct NodeProblems: ProblemDetector {
  let node: Node
  let store: NodeStore
  let registry: RunnerRegistry
  let records: NodeRecords

  func problems(in check: ProblemCheck) async -> [Problem] { await node.findProblems(store, registry, records) }
}

extension Node {
  fileprivate func findProblems(_ store: NodeStore, _ registry: RunnerRegistry, _ records: NodeRecords) async
    -> [Problem]
  {
    noteLostLines(in: registry.local)
    var problems = await expiringCertificates()
    if !registry.catalog.isHeld { problems += await failingWebhooks() }
    problems += await spaceProblems(registry)
    problems += await store.connectionProblems() + store.lostCommits()
    if await !registry.membership.isLastMember() { problems += await cluster?.node?.addressProblems() ?? [] }
    problems += await records.setAside.update(from: records.keeper)
    problems += records.unreadable.problems
    problems += Self.quotaProblems(in: await records.keeper.map)
    if let token = IssuedToken.problem(among: records.joinTokens.all.values, at: .now) { problems.append(token) }
    if let path = await webhooks?.damagedFile() {
      problems.append(
        Problem(
          .stateUnreadable, subject: configuration.nodeName.rawValue,
          cause: "it could not read which webhook messages were delivered, so receivers may get some again",
          remedy: "check the disk of that node, then delete \(path)"))
    }

    return problems + Self.simulatedProblems
  }

  /// A burst that the writer cannot follow is over long before it would be a problem.
  private func noteLostLines(in local: LocalNode) {
    let files: [(DataLoss.Kind, LineFile.Statistics?)] = [
      (.output, output?.file.statistics), (.audit, audit?.statistics),
    ]
    let node = configuration.nodeName
    for case (let kind, let counts?) in files {
      local.dataLosses.withLock {
        $0.add(counts.lostLines - $0.total(of: kind), of: kind, on: node, reason: counts.lossReason)
      }
    }
  }

  /// Lets a test follow each kind to its readers. Optimised builds ignore the variable.
  /// They count as announced, which spares them the long waits of some kinds.
  static let simulatedProblems: [Problem] = {
    #if DEBUG
      (getenv("HERO_TEST_PROBLEMS").map { String(cString: $0) } ?? "").split(separator: " ").map {
        Problem(Problem.Kind(rawValue: String($0)), subject: "test", cause: "simulated \($0)", remedy: "none")
      }
    #else
      []
    #endif
  }()

  private static func quotaProblems(in map: RecordMap) -> [Problem] {
    map.crowdedKinds.map { kind, count in
      Problem(
        .recordQuota, subject: "records of kind \(kind.rawValue)",
        cause: "\(count) of \(RecordMap.maximumOfKind) are in use, \(count - map.liveCount(of: kind)) of them by "
          + "deleted names; at the limit, new names are refused",
        remedy: "reuse names until the deleted ones expire; docs/reference/record-kinds.md lists the kinds")
    }
  }

  /// A Landlock rule keeps its file's blocks until the confined process ends, even after the file is deleted.
  private func spaceProblems(_ registry: RunnerRegistry) async -> [Problem] {
    let found = await registry.space.problems()
    guard !found.isEmpty, let services = await registry.services.confinedServices() else { return found }
    let names = services.map(\.rawValue).joined(separator: ", ")
    let hint =
      "empty a file beside or above the data directory before you delete it, or its space stays in use until the "
      + "running confined jobs end" + (services.isEmpty ? "" : " and you run `service restart` for \(names)")
    return found.map { problem in
      guard problem.subject == configuration.nodeName.rawValue else { return problem }
      return Problem(problem.kind, subject: problem.subject, cause: problem.cause, remedy: "\(problem.remedy); \(hint)")
    }
  }

  private func expiringCertificates() async -> [Problem] {
    let links = await cluster?.linkFiles?.loaded
    let isShared = configuration.api.tls?.certificate == configuration.cluster.tls?.certificate
    let renewal = "replace the file and reload the node"
    let certificates: [(setting: String, validity: CertificateValidity?, remedy: String)] = [
      ("cluster.tls.ca", links?.authorityValidity, "rotate the CA; see docs/operations/keys-and-tls.md"),
      ("cluster.tls.certificate", links?.validity, renewal),
      ("api.tls.certificate", isShared ? nil : certificate?.validity, renewal),
    ]
    return certificates.compactMap { setting, validity, remedy in
      validity?.warning(at: Int64(time(nil))).map {
        Problem(
          .certificateExpiring, subject: configuration.nodeName.rawValue, cause: "\(setting): \($0)", remedy: remedy)
      }
    }
  }

  private func failingWebhooks() async -> [Problem] {
    let statuses = await webhooks?.statuses ?? []
    return statuses.compactMap { hook in
      hook.problem.map {
        Problem(
          .webhookFailing, subject: hook.name, cause: $0, remedy: "repair \(hook.server), or correct the webhook's URL")
      }
    }
  }
}
