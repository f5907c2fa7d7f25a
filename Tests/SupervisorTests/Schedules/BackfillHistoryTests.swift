import JobModel
import TestKit
import Testing

@testable import Catalog
@testable import Scheduling

/// Runs that end at random, and calls that fail before or after their effect.
private actor BackfillModel: BackfillStores {
  static let times = (1...12).map { Int64($0) * 100 }

  private let seed: UInt64
  private var round = 0
  private var isReliable = false
  private(set) var status: BackfillStatus
  private(set) var runs: [Int64: JobStatus] = [:]
  /// In the order of their creation.
  private(set) var created: [Int64] = []
  private(set) var mostAtOnce = 0

  init(seed: UInt64, _ terms: Backfill.Terms) {
    self.seed = seed
    status = BackfillStatus(Backfill(terms, firings: Self.times, timing: "", at: 0, id: seed), nil)
    var random = SplitMix(state: seed)
    for time in Self.times { runs[time] = [nil, nil, .completed, .failed].randomElement(using: &random)! }
  }

  /// Depends on the call alone, since a round makes several at once.
  private func draw(_ call: UInt64, _ time: Int64, oneIn count: Int) -> Bool {
    var random = SplitMix(state: seed &* 1_000_003 &+ UInt64(round) << 24 &+ call << 16 &+ UInt64(time))
    return Int.random(in: 0..<count, using: &random) == 0
  }

  private func mayFail(_ call: UInt64, _ time: Int64) throws(SupervisorError) {
    if !isReliable, draw(call, time, oneIn: 8) { throw .store(.unavailable("lost")) }
  }

  func advance() {
    round += 1
    isReliable = round > 60
    for (time, status) in runs where !status.isFinal && draw(0, time, oneIn: 2) {
      runs[time] = draw(1, time, oneIn: 4) ? .failed : .completed
    }
  }

  func cancel() {
    var backfill = status.backfill
    backfill.isCancelled = true
    status = BackfillStatus(backfill, status.progress)
  }

  nonisolated func firing(after time: Int64) -> Int64? { Self.times.first { $0 > time } }
  nonisolated func hadCompleted(at time: Int64) -> Bool { false }
  func hasRegularRun(besides active: [Int64]) -> Bool { draw(2, 0, oneIn: 6) }

  func status(at time: Int64) throws(SupervisorError) -> JobStatus? {
    try mayFail(3, time)
    return runs[time]
  }

  func clear(at time: Int64, status: JobStatus?, known: BackfillProgress) throws(SupervisorError) {
    try mayFail(4, time)
    guard known == self.status.progress else { throw .store(.unavailable("moved on")) }
    runs[time] = nil
    try mayFail(5, time)
  }

  func create(at time: Int64) throws(SupervisorError) {
    try mayFail(6, time)
    if runs[time] == nil {
      runs[time] = .running
      created.append(time)
      mostAtOnce = max(mostAtOnce, runs.values.count { !$0.isFinal })
    }
    try mayFail(7, time)
  }

  func save(_ progress: BackfillProgress, over known: BackfillProgress) throws(SupervisorError) -> Bool {
    try mayFail(8, known.cursor)
    guard known == status.progress else { return false }
    status.progress = try! BackfillProgress(wireBytes: progress.wireBytes)
    try mayFail(9, known.cursor)
    return true
  }
}

struct BackfillHistoryTests {
  /// Owners change at random, and a former one may make a round with the record as it was.
  private func play(_ model: BackfillModel, seed: UInt64, rounds: Int = 300) async {
    var random = SplitMix(state: seed)
    var (created, former) = (Set<Int64>(), await model.status)
    for _ in 0..<rounds where await !model.status.isOver {
      await model.advance()
      if Int.random(in: 0..<5, using: &random) == 0 {
        var round = BackfillRound(former, model)
        try? await round.run(created: &created)
        (created, former) = ([], await model.status)
      }
      var round = BackfillRound(await model.status, model)
      try? await round.run(created: &created)
    }
  }

  @Test(arguments: [1, 3], [false, true])
  func `each firing runs once through failures and changes of owner`(parallel: Int, reruns: Bool) async {
    var most = 0
    for seed in TestSeed.values(100) {
      let model = BackfillModel(seed: seed, .init(firstDay: 0, lastDay: 0, parallel: parallel, reruns: reruns))
      let before = await model.runs
      await play(model, seed: seed)
      let (status, runs, created) = await (model.status, model.runs, model.created)
      let wanted = BackfillModel.times.filter { reruns || before[$0] != .completed }
      #expect((parallel == 1 ? created : created.sorted()) == wanted, "seed \(seed)")
      let failed = wanted.filter { runs[$0] == .failed }
      #expect(status.state == (failed.isEmpty ? .completed : .failed), "seed \(seed)")
      #expect(status.progress.failures == failed && status.progress.failed == failed.count, "seed \(seed)")
      #expect(status.progress.completed == wanted.count - failed.count, "seed \(seed)")
      #expect(status.progress.kept == BackfillModel.times.count - wanted.count, "seed \(seed)")
      most = max(most, await model.mostAtOnce)
    }
    #expect(most == parallel)
  }

  @Test func `a cancelled backfill starts no further run`() async {
    for seed in TestSeed.values(100) {
      let model = BackfillModel(seed: seed, .init(firstDay: 0, lastDay: 0, parallel: 2, reruns: true))
      await play(model, seed: seed, rounds: 4)
      await model.cancel()
      let created = await model.created
      await play(model, seed: seed)
      let (state, later) = await (model.status.state, model.created)
      #expect(state == .cancelled && later == created, "seed \(seed)")
    }
  }

  @Test func `the largest progress fits a small record`() {
    let terms = Backfill.Terms(firstDay: 0, lastDay: 0, parallel: 32, reruns: false)
    var progress = BackfillProgress(of: Backfill(terms, firings: [1], timing: "", at: 0))
    for time in Int64(1)...200 {
      progress.take(time, isKept: false)
      if time > 32 { progress.count(time, isSuccess: false) }
    }
    progress.setObstacle(String(repeating: "é", count: 1000), isLasting: true)
    #expect(progress.wireBytes.count <= 1024 && progress.failed == 168)
  }
}
