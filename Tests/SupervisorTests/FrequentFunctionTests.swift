import Distributed
import EventLoop
import Gossip
import Synchronization
import Testing

@testable import Cluster
@testable import Supervisor

/// A function that was renamed would be found by the runtime, and nobody would notice but by the processor's time.
@Suite(.timeLimit(.minutes(1))) struct FrequentFunctionTests {
  @Test func `the functions that other nodes call most are found by what their calls name`() async throws {
    let loop = try EventLoop()
    loop.start()
    let named = Mutex<[String]>([])
    let system = ClusterSystem(node: MemberName("a"), loop: loop, errors: SupervisorError.self) {
      (_, message, _) throws(ClusterError) in
      var reader = WireReader(message)
      guard (try? reader.value(ClusterActorID.self)) != nil, let target = try? reader.value(String.self) else {
        throw .unreachable(MemberName("b"), reason: "a malformed call")
      }
      named.withLock { $0.append(target) }
      throw .cancelled
    }
    let id = ClusterActorID(node: MemberName("b"), kind: "NodeSupervisor")
    let node = try NodeSupervisor.resolve(id: id, using: system)
    let job = Job(
      id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: RunnerName(trusted: "r"),
      executor: .shell, timeoutSeconds: 0, environment: [:])
    _ = try? await node.summary(job.id)
    _ = try? await node.summaries([job.id])
    _ = try? await node.run(job)
    _ = try? await node.has(job.id)
    let areFound = named.withLock { $0 }.map { NodeSupervisor.frequentFunctions[RemoteCallTarget($0)] != nil }
    #expect(areFound == [true, true, true, false])
    await loop.stop()
  }
}
