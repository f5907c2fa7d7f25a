import EventLoop
import Synchronization
import Testing

@testable import Execution
@testable import JobModel

@Suite(.timeLimit(.minutes(1))) struct OutputSpoolingTests {
  /// A reader joins the stored pieces with the unstored ones, so both must agree on where a piece ends.
  @Test func `a write that ends after the report moves no piece boundary`() async throws {
    try await LaunchFixture.with { fixture in
      let (loop, gate) = (fixture.loop, "\(fixture.scratch.path)/gate")
      let script = "head -c 70000 /dev/zero; until [ -e \(gate) ]; do sleep 0.01; done; echo end"
      let seen = Mutex<[[OutputPiece]]>([])
      _ = try await fixture.run(
        script,
        during: { process in
          let (hasBegun, mayEnd) = (Promise<Bool>(on: loop), Promise<Bool>(on: loop))
          let spooling = Task(executorPreference: loop) {
            await process.spoolOutput { _ in
              _ = hasBegun.resolve(true)
              _ = await Task(executorPreference: loop) { await mayEnd.value() }.value
            }
          }
          _ = await hasBegun.value()
          _ = try await fixture.run(": > \(gate)")
          _ = await process.outputEnded(within: .seconds(30))
          spooling.cancel()
          let reported = await process.takeLastPieces()
          _ = mayEnd.resolve(true)
          await spooling.value
          let pending = await process.takeLastPieces()
          seen.withLock { $0 = [reported, pending] }
        })
      let (reported, pending) = seen.withLock { ($0[0], $0[1]) }
      #expect(reported.map(\.output.stdout.count) == [70_004])
      #expect(pending.map(\.number) == reported.map(\.number))
    }
  }
}
