import Testing

@testable import Health
@testable import JobModel
@testable import Work

struct RunnerCapacityTests {
  /// Two nodes, with 2 and 8 CPUs.
  private func limit(_ workers: RunnerWorkers, cpus: Int = 0, slots: Int? = nil) -> RunnerCapacity? {
    func amounts(_ cpus: Int) -> ResourceAmounts {
      var amounts = ResourceAmounts()
      amounts[ResourceAmounts.cpus] = cpus * ResourceAmounts.oneCPU
      return amounts
    }
    var settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "r"))
    (settings.workers, settings.resources) = (workers, amounts(cpus))
    let nodes = [2, 8].map { count in
      let usage = SlotUsage(
        node: NodeName(trusted: "n\(count)"), used: 0, cap: slots ?? count, isCapConfigured: slots != nil,
        localConcurrency: 0, ownsClusterRunner: false)
      return RunnerCapacity.Node(slots: usage, resources: amounts(count))
    }
    return RunnerCapacity(of: settings, on: nodes)
  }

  @Test func `the nodes of a cluster runner add up, and a local runner has one`() {
    #expect(limit(.cluster)?.jobs == 10 && limit(.cluster, slots: 3)?.jobs == 6 && limit(.cluster, cpus: 2)?.jobs == 5)
    #expect(limit(.local, slots: 3)?.jobs == 3 && limit(.local, cpus: 2)?.jobs == 4)
  }

  @Test func `nothing limits workers, or a local runner without a cap or a size`() {
    #expect(limit(.local) == nil && limit(.remote, slots: 1) == nil && limit(.both, slots: 1) == nil)
  }

  @Test func `the explanation names only the settings that set the limit`() {
    func settings(_ limit: RunnerCapacity?) -> [String] {
      ["jobs.slots", "jobs.resources"].filter { limit?.explanation.contains($0) == true }
    }
    #expect(settings(limit(.cluster)) == ["jobs.slots"] && settings(limit(.cluster, cpus: 2)) == ["jobs.resources"])
    #expect(settings(limit(.cluster, cpus: 2, slots: 2)) == ["jobs.slots", "jobs.resources"])
  }
}
