import ExactText
import Foundation
import Gossip
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

@SimulationThread @Suite("Jobs of one key, and of one caller", .timeLimit(.minutes(5)))
struct KeyedLimitsTests {
  private static let executors = [ExecutorName(trusted: "shell"), ExecutorName(trusted: "python")]
  private static let slots = 3

  /// A job may stand aside for its key, then for its caller. Whatever ends and is withdrawn, a free place is used, by the first
  /// that may have it: two runners have an executor each, and some jobs are urgent.
  @Test func `no key and no caller has too many, and none waits without need`() {
    let environment = ProcessInfo.processInfo.environment
    let count = environment["HERO_HISTORIES"].flatMap(UInt64.init) ?? 60
    let first = TestSeed.value
    for seed in first..<(first + count) {
      if let problem = problem(seed) {
        Issue.record("HERO_SEED=\(seed): \(problem)")
        return
      }
    }
  }

  private func problem(_ seed: UInt64) -> String? {
    var random = SeededGenerator(seed: seed)
    let (perKey, perCaller) = (Int.random(in: 1...3, using: &random), Int.random(in: 1...4, using: &random))
    var backlog = Backlog(perCaller: perCaller)
    for executor in Self.executors {
      backlog.add(
        RunnerName(trusted: executor.rawValue), concurrency: Self.slots, executors: [executor], isOpen: true,
        isLoaded: true)
    }
    var (waiting, running): ([Backlog.Ticket], [Backlog.Ticket]) = ([], [])
    func key(_ ticket: Backlog.Ticket) -> ExactText? { ticket.timing.value?.limit?.key }
    func mayStart(_ ticket: Backlog.Ticket) -> Bool {
      running.count { $0.executor == ticket.executor } < Self.slots
        && running.count { $0.caller == ticket.caller } < perCaller
        && (key(ticket) == nil || running.count { key($0) == key(ticket) } < perKey)
    }
    func precedes(_ a: Backlog.Ticket, _ b: Backlog.Ticket) -> Bool {
      a.executor == b.executor && (-a.priority, a.position) < (-b.priority, b.position)
    }
    for number in 0..<400 {
      switch Int.random(in: 0..<10, using: &random) {
      case 0..<4 where number < 300:
        var options = JobOptions()
        if Bool.random(using: &random) {
          let key = ["x", "y"].randomElement(using: &random)!
          options.limit = ConcurrencyLimit(key: ExactText(key), concurrency: perKey)
        }
        if Int.random(in: 0..<5, using: &random) == 0 { options.priority = 7 }
        let ticket = Backlog.Ticket(
          id: JobID(trusted: "\(number)"), runner: RunnerName(trusted: "shell"),
          executor: Self.executors.randomElement(using: &random)!, position: Int64(number),
          timing: Rare(JobTiming(options, notBefore: nil)),
          caller: ExactText(["a", "b", "c"].randomElement(using: &random)!))
        waiting.append(ticket)
        backlog.insert(ticket)
      case 4 where !waiting.isEmpty:
        backlog.withdraw(waiting.remove(at: Int.random(in: waiting.indices, using: &random)).id)
      default:
        if running.isEmpty { continue }
        backlog.drop(running.remove(at: Int.random(in: running.indices, using: &random)).id)
      }
      while let start = backlog.next(at: .now) {
        guard mayStart(start.ticket), let place = waiting.firstIndex(of: start.ticket) else {
          return "\(start.ticket.id) started beside too many, or twice"
        }
        if let passed = waiting.first(where: { precedes($0, start.ticket) && mayStart($0) }) {
          return "\(start.ticket.id) started before \(passed.id)"
        }
        running.append(waiting.remove(at: place))
      }
      if let idle = waiting.first(where: mayStart) { return "\(idle.id) waits although it may start" }
    }
    return waiting.isEmpty && backlog.isEmpty ? nil : "\(waiting.count) jobs are left"
  }
}
