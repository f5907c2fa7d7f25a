import Foundation
import TestKit
import Testing

@testable import Hosting
@testable import Placement
@testable import Registry
@testable import Runners
@testable import Services

// `HERO_TRANSFER_HISTORIES` is how many histories are tried, 1,000 by itself; the first seed is half of `HERO_SEED`.

@SimulationThread @Suite("The transfer of jobs between stores", .timeLimit(.minutes(20)))
struct TransferHistoryTests {
  private static let environment = ProcessInfo.processInfo.environment
  private static let histories = environment["HERO_TRANSFER_HISTORIES"].flatMap(Int.init) ?? 1000

  /// Disturbs nodes, then lets all come to rest.
  private func history(_ seed: UInt64, fault: TransferModel.Fault? = nil) -> TransferModel {
    var model = TransferModel(seed: seed, fault: fault)
    for _ in 0..<300 where model.violations.isEmpty { model.advance(isQuiet: false) }
    model.heal()
    var rest = 20_000
    while rest > 0, model.violations.isEmpty, !model.isSettled {
      model.advance(isQuiet: true)
      rest -= 1
    }
    if model.violations.isEmpty, !model.isSettled { model.violations.append("no rest: \(model.unrest)") }
    return model
  }

  @Test("no history loses a job, repeats one, runs it at two places, or breaks order and concurrency")
  func histories() {
    let first = TestSeed.value >> 1
    print("transfer histories \(first) to \(first + UInt64(Self.histories) - 1)")
    var (jobs, moves) = (0, 0)
    for seed in first..<(first + UInt64(Self.histories)) {
      let model = history(seed)
      jobs += model.acknowledged.count
      moves += model.moves
      guard model.violations.isEmpty else {
        Issue.record("seed \(seed): \(model.violations)\n\(model.log.suffix(60).joined(separator: "\n"))")
        break
      }
    }
    print("\(jobs) jobs, \(moves) moves")
    #expect(moves > Self.histories / 4)
  }

  /// Seeds a little before the first that shows a rare fault. A change of the model may need new ones.
  private static let starts: [TransferModel.Fault: UInt64] = [
    .movesWhatChanged: 670, .forgetsRequeued: 690, .dropsUnanswered: 80, .admitsInAnyOrder: 3510,
    .pullsPastStaged: 17_950,
  ]

  @Test("each rule of the protocol is needed", arguments: TransferModel.Fault.allCases)
  func faults(_ fault: TransferModel.Fault) {
    let start = Self.starts[fault] ?? 0
    let seed = (start..<start + 5000).first { !history($0, fault: fault).violations.isEmpty }
    if let seed { print("\(fault) is noticed with seed \(seed)") }
    #expect(seed != nil, "\(fault) breaks nothing")
  }
}
