import Testing

@testable import JobModel
@testable import Queueing

struct RunnerSlotsTests {
  @Test func `jobs that run elsewhere occupy slots, and a paused runner takes no jobs`() {
    var slots = RunnerSlots(concurrency: 5, isOpen: true, isLoaded: true)
    (slots.executing, slots.isPaused) = (2, true)
    slots.elsewhere.insert(JobID(trusted: "j"), in: nil)
    #expect(slots.free == 2)
    #expect(!slots.takesJobs)
  }
}
