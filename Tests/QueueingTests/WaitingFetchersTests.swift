import TestKit
import Testing

@testable import JobModel
@testable import Queueing

struct WaitingFetchersTests {
  private let runners = ["r", "s"].map(RunnerName.init(trusted:))
  private let choices: [Set<ExecutorName>?] = [nil, ["a"], ["b"], ["a", "b"]].map { (names: [String]?) in
    names.map { Set($0.map(ExecutorName.init(trusted:))) }
  }

  @Test func `of ten thousand workers that take the same jobs, only the first is asked`() {
    var fetchers = WaitingFetchers()
    for number in UInt64(1)...10_000 {
      fetchers.add(Backlog.Fetcher(number: number, runner: runners[0], executors: choices[1], capacity: 1))
    }
    #expect(fetchers.heads(of: runners[0]).map(\.number) == [1])
  }

  @Test func `a job goes to the worker that has waited longest of those that can take it`() {
    let executor = ExecutorName(trusted: "a")
    for seed in UInt64(1)...200 {
      var random = SplitMix(seed: seed, stream: "fetchers")
      // The oracle is a plain list in arrival order.
      var (fetchers, list) = (WaitingFetchers(), [Backlog.Fetcher]())
      for number in UInt64(1)...100 {
        let runner = runners.randomElement(using: &random)!
        let canTake = { (fetcher: Backlog.Fetcher) in
          fetcher.runner == runner && fetcher.capacity > 0 && fetcher.executors?.contains(executor) ?? true
        }
        switch Int.random(in: 0..<4, using: &random) {
        case 0:
          let gone = UInt64.random(in: 1...number, using: &random)
          fetchers.remove(gone)
          list.removeAll { $0.number == gone }
        case 1:
          guard let place = list.firstIndex(where: canTake) else { break }
          fetchers.assignJob(to: list[place].number)
          list[place].capacity -= 1
        default:
          list.append(
            Backlog.Fetcher(
              number: number, runner: runner, executors: choices.randomElement(using: &random)!,
              capacity: .random(in: 0...3, using: &random)))
          fetchers.add(list.last!)
        }
        #expect(fetchers.heads(of: runner).first(where: canTake) == list.first(where: canTake), "seed \(seed)")
        let waits = list.contains { $0.runner == runner && $0.capacity > 0 }
        #expect(fetchers.contains(runner: runner) == waits, "seed \(seed)")
      }
    }
  }
}
