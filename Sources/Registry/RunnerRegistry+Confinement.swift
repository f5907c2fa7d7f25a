import Gossip

extension RunnerRegistry {
  /// Asks the live members about their automatic confinement, except those of the previous release, which have none.
  /// - Parameter starts: whether they start it first.
  package nonisolated func confinements(starting starts: Bool = false, within limit: Duration = .seconds(1)) async -> (
    reports: [ConfinementReport], unreachable: [NodeName]
  ) {
    let ownership = view.ownership
    let nodes = ownership.present.filter { ownership.supports(.newDefaults, $0) }
    let answers = await router.askAll(nodes, within: limit) { try await $0.call(Calls.confinement, starts) }
    return (answers.values.sorted { $0.node < $1.node }, answers.unreachable)
  }
}
