import EventLoop
import Gossip
import JobFixtures
import Synchronization
import Testing

@testable import Cluster
@testable import JobModel
@testable import Jobs
@testable import Placement
@testable import Registry
@testable import Runners
@testable import Wire

/// Peers that have every job except `missing`, and note their calls.
private final class ScriptedPeers: Sendable {
  /// The calls so far, each as the peer's name and the ids.
  let calls = Mutex<[String]>([])
  /// Replaces every answer.
  private let fixedAnswer: Result<[UInt8], ClusterError>?

  init(answering fixedAnswer: Result<[UInt8], ClusterError>? = nil) { self.fixedAnswer = fixedAnswer }

  func answer(_ message: [UInt8], at peer: MemberName) throws(ClusterError) -> [UInt8] {
    guard let ids = try? Self.ids(in: message) else { throw .callFailed(peer, reason: "a malformed call") }
    calls.withLock { $0.append(([peer.rawValue] + ids).joined(separator: " ")) }
    let summaries = ids.map {
      $0 == "missing" ? nil : JobSummary(JobRecord(job: sampleJob($0, runner: peer.rawValue), createdAt: .now))
    }
    return try fixedAnswer?.get() ?? [ClusterSystem.Outcome.value.rawValue] + summaries.wireBytes
  }

  private static func ids(in message: [UInt8]) throws -> [String] {
    var reader = WireReader(message)
    // The actor, the function and the origin.
    _ = try (reader.value(ClusterActorID.self), reader.value(String.self), reader.value(String?.self))
    return try reader.value()
  }
}

@Suite(.timeLimit(.minutes(5))) struct SummaryBatchesTests {
  /// Starts all lookups in one turn of the loop, and returns the calls that they caused.
  /// - Parameter expected: for each lookup, "job at peer" as its summary has them, "nothing", or its error.
  private func calls(
    for lookups: [(job: String, peer: String)], at peers: ScriptedPeers = ScriptedPeers(), expecting expected: [String]
  ) async throws -> [String] {
    try await withContext { context, _ in
      let system = ClusterSystem(node: context.node.member, loop: context.loop, errors: SupervisorError.self) {
        (peer, message, _) throws(ClusterError) in try peers.answer(message, at: peer)
      }
      let batches = SummaryBatches(Peers(system), tasks: context.tasks, on: context.loop)
      let found = await lookups.concurrentMap(on: context.loop) { lookup in
        do {
          let summary = try await batches.summary(JobID(trusted: lookup.job), at: NodeName(trusted: lookup.peer))
          return summary.map { "\($0.id) at \($0.runner)" } ?? "nothing"
        } catch { return "\(error)" }
      }
      #expect(found == expected)
      await context.tasks.cancelAndWait()
    }
    return peers.calls.withLock { $0 }
  }

  @Test func `concurrent lookups share one call for each peer`() async throws {
    let calls = try await calls(
      for: [("a", "p"), ("b", "q"), ("missing", "p"), ("c", "p"), ("d", "q")],
      expecting: ["a at p", "b at q", "nothing", "c at p", "d at q"])
    #expect(calls == ["p a missing c", "q b d"])
  }

  @Test func `a lone lookup is left to its caller`() async throws {
    #expect(try await calls(for: [("a", "p")], expecting: ["nothing"]).isEmpty)
  }

  @Test func `a full batch is followed by another`() async throws {
    let ids = (0..<130).map { "j\($0)" }
    let calls = try await calls(for: ids.map { ($0, "p") }, expecting: ids.map { "\($0) at p" })
    #expect(calls.map { $0.split(separator: " ").count - 1 } == [64, 64, 2])
  }

  @Test func `lookups are left to their callers if the peer does not know batches`() async throws {
    let peers = ScriptedPeers(answering: .success([ClusterSystem.Outcome.failure.rawValue] + "no such function".utf8))
    #expect(try await calls(for: [("a", "p"), ("b", "p")], at: peers, expecting: ["nothing", "nothing"]) == ["p a b"])
  }

  @Test func `a batch that times out fails its lookups`() async throws {
    let timeout = ClusterError.timedOut(MemberName("p"))
    let lost = "\(SupervisorError.callLost(NodeName(trusted: "p"), "status lookup: \(timeout)"))"
    let peers = ScriptedPeers(answering: .failure(timeout))
    #expect(try await calls(for: [("a", "p"), ("b", "p")], at: peers, expecting: [lost, lost]) == ["p a b"])
  }
}
