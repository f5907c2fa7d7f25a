import Foundation
import TestKit
import Testing

@testable import Gossip

// `HERO_MAJORITY_HISTORIES` is how many histories are tried; the first seed is half of `HERO_SEED`.

@SimulationThread @Suite("Acting with a majority", .timeLimit(.minutes(20)))
struct MajorityTests {
  private static let histories = ProcessInfo.processInfo.environment["HERO_MAJORITY_HISTORIES"].flatMap(Int.init) ?? 36

  private func settled(_ size: Int) -> MajorityModel {
    var model = MajorityModel(seed: 1, size: size)
    model.run(for: .seconds(5))
    return model
  }

  private func expectService(
    on expected: [Int], _ model: MajorityModel, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    #expect(model.violations == [], sourceLocation: sourceLocation)
    #expect(model.nodes.indices.filter(model.serves) == expected, sourceLocation: sourceLocation)
    #expect(model.nodes.count(where: \.runsService) == (expected.isEmpty ? 0 : 1), sourceLocation: sourceLocation)
  }

  @Test func `every history has one owner, one firing, one single service and no reverted edit, and then recovers`() {
    let first = TestSeed.value >> 1
    var totals = (takeovers: 0, firings: 0, edits: 0)
    for seed in first..<(first + UInt64(Self.histories)) {
      var model = MajorityModel.history(seed)
      guard model.recovers() else {
        Issue.record("seed \(seed): \(model.violations.first ?? "no recovery")\n\(model.log.joined(separator: "\n"))")
        return
      }
      totals = (totals.0 + model.counts.takeovers, totals.1 + model.counts.firings, totals.2 + model.counts.edits)
    }
    #expect(
      totals.takeovers > Self.histories / 3 && totals.firings > 20 * Self.histories
        && totals.edits > 20 * Self.histories)
  }

  /// A founder leaves beside a joiner; a returning owner first hears of a restart in place; a voter forgets one; a silent
  /// owner returns during one.
  @Test(arguments: [3015, 3116, 1732, 2302, 13549]) func `the rules hold in rare histories`(seed: UInt64) {
    var model = MajorityModel.history(seed)
    let hasRecovered = model.recovers()
    #expect(hasRecovered, "\(model.violations)")
  }

  /// Where the search for a failing history begins, to save time.
  private static let firstSeeds: [MajorityModel.Fault: UInt64] = [
    .serviceOutlastsLease: 23, .resumesWithoutSync: 23, .keepsVote: 48, .namesWithoutMajority: 11,
    .ignoresOtherVoters: 146,
  ]

  @Test("each rule is needed", arguments: MajorityModel.Fault.allCases)
  func faults(_ fault: MajorityModel.Fault) throws {
    let race = MajorityModel.Race.allCases.first { $0.fault == fault }
    func fails(_ seed: UInt64, _ fault: MajorityModel.Fault?) -> Bool {
      !(race.map { MajorityModel.history(of: $0, seed, fault) } ?? .history(seed, fault)).violations.isEmpty
    }
    let first = Self.firstSeeds[fault] ?? 0
    let seed = try #require((first..<first + 300).first { fails($0, fault) }, "\(fault) breaks nothing")
    #expect(!fails(seed, nil), "seed \(seed) fails with all rules too")
  }

  @Test(arguments: MajorityModel.Race.allCases) func `the rules hold in each race`(race: MajorityModel.Race) {
    for seed in TestSeed.values(12) { #expect(MajorityModel.history(of: race, seed).violations == [], "seed \(seed)") }
  }

  @Test(arguments: [[0, 1], [0, 2], [2, 1]]) func `the last of three serves after two crashes`(victims: [Int]) {
    var model = settled(3)
    for victim in victims { model.crash(victim) }
    model.run(for: .seconds(60))
    expectService(on: [3 - victims[0] - victims[1]], model)
  }

  @Test(arguments: [0, 1]) func `either of two serves while the other reboots, even through its own restart`(away: Int)
  {
    var model = settled(2)
    model.stop([away])
    model.isolate([away])
    model.run(for: .seconds(60))
    expectService(on: [1 - away], model)
    model.stop([1 - away])
    model.start(1 - away)
    // The one that has left does not act on its own.
    model.start(away)
    model.run(for: .seconds(60))
    expectService(on: [1 - away], model)
    model.cuts = []
    model.run(for: .seconds(10))
    expectService(on: [0, 1], model)
  }

  @Test(arguments: 2...5) func `rolling reboots need no operator`(size: Int) {
    var model = settled(size)
    for node in model.nodes.indices {
      model.stop([node])
      model.run(for: .seconds(30))
      expectService(on: model.nodes.indices.filter { $0 != node }, model)
      model.start(node)
      model.run(for: .seconds(5))
    }
    expectService(on: Array(model.nodes.indices), model)
  }

  @Test(arguments: 0..<3) func `three nodes that stop together need only two to start`(missing: Int) {
    var model = settled(3)
    model.stop([0, 1, 2])
    for node in 0..<3 where node != missing { model.start(node) }
    model.run(for: .seconds(60))
    expectService(on: (0..<3).filter { $0 != missing }, model)
  }

  @Test func `nodes that stop one by one wait for the last, which may have acted alone`() {
    var model = settled(3)
    for node in 0..<3 {
      model.stop([node])
      model.run(for: .seconds(30))
    }
    for node in 0..<2 { model.start(node) }
    model.run(for: .seconds(60))
    expectService(on: [], model)
    #expect(model.nodes[0].majority?.missing(at: model.now) == [MajorityModel.name(2)])
    model.start(2)
    model.run(for: .seconds(10))
    expectService(on: [0, 1, 2], model)
  }

  @Test func `a finished restart in place does not delay a later takeover`() {
    var model = settled(3)
    model.restartInPlace(0, taking: .seconds(1))
    model.run(for: .seconds(5))
    #expect(model.nodes.map(\.hasRestartMark) == [false, false, false])
  }

  @Test(arguments: 2...7) func `each round asks a majority, two rounds ask all, and so does one after a loss`(size: Int)
  {
    var model = settled(size)
    for node in model.nodes.indices {
      let majority = model.nodes[node].majority!
      let rounds = [0, 1].map { Set(majority.peers(inRound: $0, at: model.now)) }
      #expect(rounds.allSatisfy { majority.voters.isMajority($0.union([majority.me])) })
      #expect(rounds[0].union(rounds[1]).count == size - 1)
      if !size.isMultiple(of: 2) { #expect(rounds.map(\.count) == [size / 2, size / 2]) }
    }
    model.isolate([1])
    model.run(for: .seconds(3))
    #expect([0, 1].map { model.nodes[0].majority!.peers(inRound: $0, at: model.now).count } == [size - 1, size - 1])
  }

  @Test func `a blip and a broken link move nothing, and a silent owner loses its runner after one lease`() {
    var model = settled(3)
    model.isolate([0])
    model.run(for: .seconds(12))
    model.cuts = [[0, 1], [1, 0]]
    model.run(for: .seconds(120))
    #expect(model.counts.takeovers == 0 && model.counts.starts == 1)
    model.isolate([0])
    model.run(for: .seconds(18))
    #expect(model.counts.takeovers == 0 && !model.nodes[0].runsService)
    model.run(for: .seconds(5))
    #expect(model.nodes[1].facts.claim.owner == 1 || model.nodes[1].adoption != nil)
  }

  @Test(arguments: [0, 1]) func `a slow restart in place costs neither of two nodes its lease`(node: Int) {
    var model = settled(2)
    model.restartInPlace(node, taking: .seconds(30))
    for _ in 0..<40 {
      model.run(for: .seconds(1))
      #expect(model.hasLease(1 - node))
    }
    #expect(model.counts.takeovers == 0 && model.counts.starts == 1)
    expectService(on: [0, 1], model)
  }

  @Test func `a node that restarts beside a silent one need not wait for it again`() {
    var model = settled(3)
    model.crash(0, isSeen: false)
    model.run(for: .seconds(60))
    model.stop([1])
    model.run(for: .seconds(5))
    model.start(1)
    model.run(for: .seconds(5))
    model.stop([2])
    model.run(for: .seconds(3))
    #expect(model.nodes[1].majority?.absences[MajorityModel.name(0)] != nil)
  }

  @Test func `half of the votes suffice only with the first name, and a joiner counts only against them`() {
    let (a, b, c) = (MemberName("a"), MemberName("b"), MemberName("c"))
    let two = Voters([a: .voting, b: .voting])
    #expect(two.isMajority([a]) && !two.isMajority([b]) && two.suffice([b], stopped: [a]))
    let growing = Voters([a: .voting, b: .voting, c: .joining])
    #expect(!growing.isMajority([a]) && growing.isMajority([a, c]) && !growing.isMajority([b, c]))
    let lent = Voters([a: .lent(to: b), b: .lent(to: c), c: .voting])
    #expect(lent.isMajority([c]) && !lent.isMajority([a, b]))
    #expect(!Voters([a: .voting, b: .voting, c: .voting]).suffice([a], stopped: [c]))
  }
}
