import DequeModule
import EventLoop
import JobModel

/// The remote workers that wait for jobs of one queue.
///
/// Workers that can take the same jobs form a lane, in arrival order. If the first of a lane finds no job, none behind
/// it would, so the cost of a start depends on the number of lanes and not on the number of workers.
struct WaitingFetchers: Sendable {
  typealias Fetcher = Backlog.Fetcher

  private var fetchers: [UInt64: Fetcher] = [:]
  /// The ascending numbers of the fetchers, by runner and abilities. No lane is empty.
  private var lanes: [RunnerName: [Backlog.Abilities: Deque<UInt64>]] = [:]

  /// The runners for which workers wait.
  var runners: some Collection<RunnerName> { lanes.keys }

  /// Whether a worker waits for jobs of this runner.
  func contains(runner: RunnerName) -> Bool { lanes[runner] != nil }

  /// Returns the first fetcher of each of a runner's lanes, in arrival order.
  /// - Parameter barred: the sites that may find no job although a fetcher behind them would, which is returned too.
  func heads(of runner: RunnerName, barred: Set<WorkSite> = []) -> [Fetcher] {
    var numbers: [UInt64] = []
    for lane in (lanes[runner] ?? [:]).values {
      for number in lane {
        numbers.append(number)
        if barred.isEmpty || !barred.contains(fetchers[number]!.site) { break }
      }
    }
    return numbers.sorted().map { fetchers[$0]! }
  }

  /// Appends a fetcher, whose number must exceed all earlier ones.
  mutating func add(_ fetcher: Fetcher) {
    guard fetcher.capacity > 0 else { return }
    fetchers[fetcher.number] = fetcher
    lanes[fetcher.runner, default: [:]][fetcher.abilities, default: []].append(fetcher.number)
  }

  /// Counts a job against a waiting fetcher's capacity, and removes the fetcher once that is used up.
  mutating func assignJob(to number: UInt64) {
    fetchers[number]!.capacity -= 1
    if fetchers[number]!.capacity == 0 { remove(number) }
  }

  /// Removes a fetcher, if it still waits.
  mutating func remove(_ number: UInt64) {
    guard let fetcher = fetchers.removeValue(forKey: number) else { return }
    Self.remove(number, from: &lanes[fetcher.runner]![fetcher.abilities])
    if lanes[fetcher.runner]!.isEmpty { lanes[fetcher.runner] = nil }
  }

  private static func remove(_ number: UInt64, from lane: inout Deque<UInt64>?) {
    lane!.remove(at: lane!.partitioningIndex { $0 >= number })
    if lane!.isEmpty { lane = nil }
  }
}
