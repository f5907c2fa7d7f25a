import EventLoop
import Testing

@testable import JobModel
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct LeasedWorkTests {
  private let granted = JobLease(number: 7, seconds: 3600, worker: WorkerName(trusted: "w"))
  private func lease(_ number: UInt64) -> WorkLease {
    WorkLease(job: JobID(trusted: "j"), runner: RunnerName(trusted: "r"), number: number)
  }

  @Test func `the worker is answered only after the runner has written the end`() async throws {
    try await withContext { context, _ in
      let (work, answer) = (
        LeasedWork(
          granted, of: JobID(trusted: "j"), attempt: 1, store: context.store, maxOutputBytes: 1 << 20,
          on: context.loop),
        Promise<Bool>(on: context.loop)
      )
      #expect(await !work.close(lease(8), with: AttemptReport(.released)))
      #expect(await work.close(lease(7), with: AttemptReport(.released)))
      context.tasks.start {
        await work.waitUntilSettled()
        answer.resolve(await work.isRecorded)
      }
      #expect(await work.finalReport(at: context.node)?.end == .released)
      await context.loop.yieldToIO()
      #expect(answer.current == nil)
      await work.dropped(isRecorded: true)
      #expect(await answer.value())
    }
  }

  @Test func `a piece of output that is sent again counts once against the limit`() async throws {
    try await withContext { context, _ in
      let work = LeasedWork(
        granted, of: JobID(trusted: "j"), attempt: 1, store: context.store, maxOutputBytes: 1 << 20,
        on: context.loop)
      let output = JobOutput(stdout: [UInt8](repeating: 0, count: 1 << 20))
      for (number, expected) in [(0, true), (0, true), (1, true), (2, false)] {
        let isKept = try await work.keep(OutputPiece(number: number, output: output), of: lease(7))
        #expect(isKept == expected)
      }
    }
  }
}
