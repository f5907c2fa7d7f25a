import EventLoop
import JobStoreConformance
import Logging
import SQLiteJobStore
import Supervisor
import TestKit
import Testing

@testable import StoreTransfer

@Suite(.timeLimit(.minutes(5))) struct ExportSnapshotTests {
  private let names = [NodeName(trusted: "a"), NodeName(trusted: "b")]
  private let directory = TemporaryDirectory()
  private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

  private func withStores(_ body: ([SQLiteJobStore], EventLoop) async throws -> Void) async throws {
    let loop = try EventLoop()
    loop.start()
    var stores: [SQLiteJobStore] = []
    for name in names { stores.append(try await .open(path: "\(directory.path)/\(name)", loop: loop, logger: logger)) }
    do { try await body(stores, loop) } catch { Issue.record(error) }
    for store in stores { await store.close() }
    await loop.stop()
  }

  /// Returns each store's share of an export, read one job at a time.
  private func export(on loop: EventLoop) async throws -> [[WholeJob]] {
    var snapshots: [StoreSnapshot] = []
    for name in names {
      let store = try await SQLiteJobStore.openReadOnly(path: "\(directory.path)/\(name)", loop: loop, logger: logger)
      let snapshot = StoreSnapshot(.sqlite(store), NodeFiles(), webhooks: [])
      try await snapshot.pin()
      try await snapshot.load()
      snapshots.append(snapshot)
    }
    var shares: [[WholeJob]] = []
    for snapshot in snapshots {
      snapshot.settle(among: names, moved: Set(snapshots.flatMap(\.moved)))
      var (jobs, next): ([WholeJob], ExportPosition?) = ([], .start)
      while let position = next {
        let page = try await snapshot.jobs(from: position, maximumBytes: 1)
        jobs += page.jobs
        next = page.next
      }
      shares.append(jobs)
      await snapshot.store.close()
    }
    return shares
  }

  @Test func `after any step of any transfers, one node exports each job, in its place`() async throws {
    try await withStores { stores, loop in
      var random = TestSeed.generator()
      let ids = (0..<5).map { JobID(trusted: "j\($0)") }
      let pieces = [AttemptPiece(attempt: 1, piece: OutputPiece(number: 0, output: JobOutput(stdout: [1])))]
      _ = try await stores[0].adopt(ids.map { WholeJob(record: .queued(.sample($0.rawValue)), pieces: pieces) })
      var states = ids.map { _ in (giver: 0, offer: IncomingJob?.none, isMoved: false) }
      for step in 0..<60 {
        let index = Int.random(in: ids.indices, using: &random)
        let (giver, receiver) = (states[index].giver, 1 - states[index].giver)
        switch (states[index].offer, states[index].isMoved) {
        case (nil, _):
          let offer = IncomingJob(
            transfer: TransferID(trusted: "t\(step)"), record: try await stores[giver].record(ids[index]),
            giver: names[giver], pieces: pieces)
          try await stores[receiver].keep([offer])
          // An offer that is withdrawn stays staged until the receiver learns of that.
          if Int.random(in: 0..<4, using: &random) > 0 { states[index].offer = offer }
        case (let offer?, false):
          let moved = MovedJob(
            transfer: offer.transfer, job: ids[index], runner: offer.record.job.runner, receiver: names[receiver])
          try await stores[giver].move(moved, from: .queued, attempt: 0)
          states[index].isMoved = true
        case (let offer?, true):
          _ = try await stores[receiver].admit(offer)
          if Bool.random(using: &random) { try await stores[giver].forgetMoved([offer.transfer]) }
          states[index] = (receiver, nil, false)
        }
        let shares = try await export(on: loop)
        let exported = shares.map { $0.map(\.record.job.id) }
        #expect(exported.joined().sorted() == ids, "step \(step)")
        #expect(exported == exported.map { $0.sorted() }, "step \(step)")
        #expect(shares.joined().allSatisfy { $0.pieces == pieces })
      }
    }
  }

  @Test func `a suspension ends by itself, and says so if a write got through`() async throws {
    try await withStores { stores, _ in
      let held = try await stores[0].suspendWrites(atMost: .seconds(600))
      #expect(held.end())
      let lapsed = try await stores[0].suspendWrites(atMost: .milliseconds(200))
      _ = try await stores[0].create(.created(.sample("j")))
      #expect(!lapsed.end())
    }
  }
}
