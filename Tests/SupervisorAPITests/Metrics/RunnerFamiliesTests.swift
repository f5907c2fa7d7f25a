import Supervisor
import Testing

@testable import JobModel
@testable import SupervisorAPI

struct RunnerFamiliesTests {
  @Test("beyond a number of runners, the others share one sample")
  func manyRunners() {
    let statuses = (1...5).map { number in
      var ended = EndedJobs()
      ended.add(.completed, number)
      return RunnerStatus(
        name: RunnerName(trusted: "r\(number)"), queue: QueueName(trusted: number < 4 ? "a" : "b"),
        node: NodeName(trusted: "n"), state: .running, epoch: 1, concurrency: 1, queued: number < 4 ? 10 : 7,
        running: 1, ended: ended)
    }
    let families = RunnerFamilies(statuses, maximum: 2).families
    func samples(_ name: String) -> [String] {
      families.first { $0.name == name }!.samples.map { sample in
        sample.labels.map(\.1).joined(separator: ",") + " \(Int(sample.value))"
      }
    }
    #expect(samples("hero_runners") == [" 5"] && samples("hero_runner_up") == ["r1,a 1", "r2,a 1"])
    // Each queue counts once.
    #expect(samples("hero_jobs_queued") == ["r1,a 10", "r2,a 10", " 17"])
    #expect(samples("hero_jobs_running") == ["r1,a 1", "r2,a 1", " 3"])
    #expect(samples("hero_jobs_ended_total").filter { $0.hasSuffix(" 12") } == ["completed 12"])
    #expect(RunnerFamilies(statuses, maximum: 5).families.allSatisfy { $0.samples.count != 6 })
  }
}
