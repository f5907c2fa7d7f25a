import Foundation
import TestKit
import Testing

@testable import Hosting
@testable import Placement
@testable import Registry
@testable import Runners
@testable import Services

// `HERO_PLACEMENT_HISTORIES` is how many histories are tried, 500 by itself; the first seed is half of `HERO_SEED`.

@SimulationThread @Suite("Who owns which runner, over many histories", .timeLimit(.minutes(20)))
struct PlacementHistoryTests {
  private static let environment = ProcessInfo.processInfo.environment
  private static let histories = environment["HERO_PLACEMENT_HISTORIES"].flatMap(Int.init) ?? 500

  /// Disturbs a cluster, then lets it come to rest.
  /// - Returns: what was wrong in the end.
  private func history(_ seed: UInt64, _ fault: PlacementModel.Fault? = nil) -> (PlacementModel, [String]) {
    var model = PlacementModel(seed: seed, fault: fault)
    for _ in 0..<200 { model.disturb() }
    guard model.rest() else {
      return (model, ["no rest: \(model.nodes.indices.flatMap { model.actions($0) })"])
    }
    return (model, model.violations)
  }

  @Test func `every history ends with one owner a runner, who hosts it, one node a queue, and nothing left to do`() {
    let first = TestSeed.value >> 1
    print("placement histories \(first) to \(first + UInt64(Self.histories) - 1)")
    var actions = 0
    for seed in first..<(first + UInt64(Self.histories)) {
      let (model, violations) = history(seed)
      actions += model.actionCount
      guard violations.isEmpty else {
        Issue.record("seed \(seed): \(violations)\n\(model.log.suffix(60).joined(separator: "\n"))")
        break
      }
    }
    #expect(actions > 10 * Self.histories)
  }

  @Test("each rule is needed", arguments: PlacementModel.Fault.allCases)
  func faults(_ fault: PlacementModel.Fault) {
    #expect((0..<500).contains { !history($0, fault).1.isEmpty }, "\(fault) breaks nothing")
  }
}
