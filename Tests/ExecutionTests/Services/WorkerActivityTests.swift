import Testing

@testable import Execution
@testable import JobModel

@Suite struct WorkerActivityTests {
  private func lease(_ number: Int) -> WorkLease {
    WorkLease(job: JobID(trusted: "j\(number)"), runner: RunnerName(trusted: "r"), number: 1)
  }

  @Test func `a process that is gone leaves its unreported leases, and gets no more`() {
    let activity = WorkerActivity()
    #expect(activity.hold([lease(1), lease(2)]))
    activity.release(lease(1))
    #expect(activity.close() == [lease(2)])
    #expect(!activity.hold([lease(3)]))
    #expect(activity.close().isEmpty)
  }

  @Test func `a worker that never reports takes bounded memory`() {
    let (activity, start) = (WorkerActivity(), ContinuousClock.now)
    for number in 0..<10_000 { activity.hold([lease(number)], at: start + .seconds(10 * number)) }
    let held = activity.close()
    #expect(held.count <= 1024 && held.contains(lease(9_700)))
  }
}
