import Testing

@testable import JobModel

struct WorkLeaseTests {
  @Test func `a lease is a text that names it, whatever characters the names have`() {
    for (runner, job) in [("r", "j"), ("a:b", "3:c:d"), ("é", "日本 1"), (" ", ":")] {
      let number: UInt64 = 0xFF00_0000_0000_0001
      let lease = WorkLease(job: JobID(trusted: job), runner: RunnerName(trusted: runner), number: number)
      #expect(WorkLease(text: lease.text) == lease)
    }
    for text in ["", "1:1:", "1:1:r", "1:9:rj", "x:1:rj", "1:-1:rj", "1:1:r\u{1}", "1:1:éj"] {
      #expect(WorkLease(text: text) == nil, "\(text)")
    }
    let lease = JobLease(number: 7, seconds: 60, worker: WorkerName(trusted: "a b:c"))
    #expect(JobLease(text: lease.text) == lease)
    #expect(JobLease(text: "7 60") == nil)
  }
}
