import EventLoop
import Gossip
import Synchronization
import TestKit
import Testing

@testable import JobModel
@testable import Jobs
@testable import Registry

/// Callers who wait for the same events, and what each of them is told.
@Suite(.timeLimit(.minutes(2)))
struct EventWatchesTests {
  private static let n1 = NodeName(trusted: "n1")
  private static let n2 = NodeName(trusted: "n2")

  private static func positions(_ first: Int64, _ second: Int64? = nil) throws -> ClusterCursor {
    var positions = try ClusterCursor(nil)
    positions[n1] = "\(first)"
    if let second { positions[n2] = "\(second)" }
    return positions
  }

  private static func request(caller: String? = nil) -> LogRequest {
    var filter = EventFilter()
    filter.callerID = caller
    return LogRequest(node: n1, place: .end, filter: filter, limit: 100, waitMilliseconds: 0)
  }

  /// Searches that find something when the test says so.
  private final class Searches: Sendable {
    private struct State {
      var count = 0
      var cancelled = 0
      var update: [EventWatches.Update?] = []
    }
    private let state = Mutex(State())
    let loop: EventLoop

    init(_ loop: EventLoop) { self.loop = loop }

    var count: Int { state.withLock { $0.count } }
    var cancelled: Int { state.withLock { $0.cancelled } }
    func find(_ update: EventWatches.Update?) { state.withLock { $0.update.append(update) } }

    func search() async -> EventWatches.Update? {
      state.withLock { $0.count += 1 }
      while !Task.isCancelled {
        if state.withLock({ !$0.update.isEmpty }) { return state.withLock { $0.update.removeFirst() } }
        try? await loop.sleep(for: .milliseconds(1))
      }
      state.withLock { $0.cancelled += 1 }
      return nil
    }
  }

  private static func wait(
    _ watches: EventWatches, _ searches: Searches, after positions: ClusterCursor, caller: String? = nil,
    within time: Duration = .seconds(60)
  ) -> Task<EventWatches.Update?, Never> {
    Task(executorPreference: searches.loop) {
      await watches.next(request(caller: caller), after: positions, within: time) { _, _ in await searches.search() }
    }
  }

  @Test func `a hundred callers wait with one search, which goes on until there are events`() async throws {
    try await withLoop { loop in
      let (watches, searches) = (EventWatches(on: loop), Searches(loop))
      let calls = try (0..<100).map { Self.wait(watches, searches, after: try Self.positions(Int64(5 + $0))) }
      // The loop takes tasks in order: the search begins when all of them wait.
      #expect(await eventually { searches.count == 1 })
      searches.find(EventWatches.Update(node: Self.n1, events: [], positions: try Self.positions(200)))
      #expect(await eventually { searches.count == 2 })
      let event = LoggedEvent(
        position: 201, job: JobID(trusted: "a"), runner: RunnerName(trusted: "demo"), callerID: "",
        event: JobEvent(.created, at: .now, node: Self.n1))
      searches.find(EventWatches.Update(node: Self.n1, events: [event], positions: try Self.positions(201)))
      for call in calls {
        let update = try #require(await call.value)
        #expect(update.events == [event] && update.positions.position(in: Self.n1) == 201)
      }
      #expect(searches.count == 2 && searches.cancelled == 0)
    }
  }

  @Test func `who is behind a search, or asks for other events, has one of its own`() async throws {
    try await withLoop { loop in
      let (watches, searches) = (EventWatches(on: loop), Searches(loop))
      // The last two names look alike, and differ in their bytes.
      let waits: [(ClusterCursor, String?)] = [
        (try Self.positions(5, 5), nil), (try Self.positions(9, 4), nil), (try Self.positions(9), nil),
        (try Self.positions(5, 5), "\u{e9}"), (try Self.positions(5, 5), "e\u{301}"),
      ]
      var calls: [Task<EventWatches.Update?, Never>] = []
      for (positions, caller) in waits {
        calls.append(Self.wait(watches, searches, after: positions, caller: caller))
        #expect(await eventually { searches.count == calls.count })
      }
      for call in calls { call.cancel() }
      for call in calls { #expect(await call.value?.events == []) }
      #expect(await eventually { searches.cancelled == calls.count })
    }
  }

  @Test func `a search ends with the last who waits for it, and tells how far it came`() async throws {
    try await withLoop { loop in
      let (watches, searches) = (EventWatches(on: loop), Searches(loop))
      let patient = Self.wait(watches, searches, after: try Self.positions(5))
      #expect(await eventually { searches.count == 1 })
      searches.find(EventWatches.Update(node: Self.n1, events: [], positions: try Self.positions(70)))
      #expect(await eventually { searches.count == 2 })
      let hasty = Self.wait(watches, searches, after: try Self.positions(71), within: .milliseconds(20))
      #expect(await hasty.value?.positions.position(in: Self.n1) == 70)
      #expect(searches.count == 2 && searches.cancelled == 0)
      patient.cancel()
      #expect(await patient.value?.positions.position(in: Self.n1) == 70)
      #expect(await eventually { searches.cancelled == 1 })
      // The members have changed: all logs are to be read again.
      let next = Self.wait(watches, searches, after: try Self.positions(71))
      searches.find(nil)
      #expect(await next.value == nil)
    }
  }
}
