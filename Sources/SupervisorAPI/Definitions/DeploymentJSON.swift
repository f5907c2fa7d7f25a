import JSONRPC
import Supervisor

// Encodes a deployment, as far as a key may read it.

extension SupervisorAPI {
  /// Also asks the nodes about what the deployment waits for.
  func describe(_ plan: DeploymentPlan, withProgressFor grant: Grant) async -> JSON {
    let step = plan.progress.step
    var nodes: [RunnerName: [CodeProgress]] = [:]
    for part in plan.parts where step == .preparing && part.needsTrees && grant.allows(part.runner) {
      nodes[part.runner] = await registry.releases.preparation(of: part, in: plan).nodes
    }
    let awaited = step == .restoring ? plan.begun : step == .pruning ? [] : plan.changes(of: step)
    let services = awaited.compactMap { $0.service.flatMap { registry.catalog.services[$0.name] } }
    let statuses = await registry.services.serviceStatuses(
      services.filter { grant.allows($0.runner) }, isDetailed: false)
    return describe(plan, for: grant, nodes: nodes, services: statuses)
  }

  func describe(
    _ plan: DeploymentPlan, for grant: Grant, nodes: [RunnerName: [CodeProgress]] = [:], services: [ServiceStatus] = []
  ) -> JSON {
    let (progress, readsAll) = (plan.progress, plan.runners.allSatisfy(grant.allows))
    // A change of the release alone is in no definition.
    let (noun, defined) = (DefinitionKind.runner.noun, Set(plan.changes.map(\.title)))
    let released = plan.parts.filter { $0.before != $0.after && !defined.contains("\(noun) \($0.runner)") }
    let changes =
      released.filter { grant.allows($0.runner) }.map { (noun, $0.runner.rawValue, "update") }
      + plan.changes.filter { $0.runners.allSatisfy(grant.allows) }.map { ($0.noun, $0.name.rawValue, $0.action) }
    let undoNote = progress.undoError.map { "the undo has failed: \($0)" }
    let parts = plan.parts.filter { grant.allows($0.runner) }
    return [
      "id": .string(plan.id), "kind": .string(plan.kind.rawValue), "name": JSON(text: plan.name),
      "by": .string(plan.author.name), "commit": JSON(text: plan.terms.commit), "started_at": .time(plan.startedAt),
      "ended_at": .time(progress.endedAt), "step": .string(progress.step.rawValue),
      "outcome": JSON(text: progress.finalOutcome?.rawValue), "error": JSON(text: plan.error(for: grant.allows)),
      "notes": JSON(strings: readsAll ? progress.notes + [undoNote].compactMap(\.self) : []),
      "runners": .array(parts.map { describe($0, of: plan, nodes: nodes[$0.runner] ?? []) }),
      "changes": .array(
        changes.map { ["kind": .string($0), "name": .string($1), "action": .string($2)] }),
      "services": .array(services.map(\.progress)),
    ]
  }

  private func describe(_ part: DeploymentPlan.Part, of plan: DeploymentPlan, nodes: [CodeProgress]) -> JSON {
    let lock = registry.catalog.deployments[part.runner]?.next
    let migration = part.migration ?? (lock?.plan == plan.id ? lock?.migration : nil)
    return [
      "name": .string(part.runner.rawValue), "number": JSON(count: part.number), "parent": JSON(count: part.parent),
      "restores": JSON(count: part.restores), "release": JSON(text: part.after.isEmpty ? nil : part.after.id),
      "previous_release": JSON(text: part.before.isEmpty ? nil : part.before.id),
      "nodes": .array(nodes.map { ["node": .string($0.node.rawValue), "state": .string($0.state.rawValue)] }),
      "migration": migration?.shown ?? .null,
    ]
  }
}

extension ServiceStatus {
  fileprivate var progress: JSON {
    [
      "name": .string(service.name.rawValue), "state": .string(state.rawValue), "ready": JSON(count: ready),
      "desired": JSON(count: desired), "reason": JSON(text: reason),
    ]
  }
}
