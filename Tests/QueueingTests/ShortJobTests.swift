import TestKit
import Testing

@testable import JobModel
@testable import Queueing

/// Windows of short jobs in a backlog.
struct ShortJobTests {
  private let runner = RunnerName(trusted: "r")

  private func backlog(concurrency: Int, _ tickets: [Backlog.Ticket]) -> Backlog {
    var backlog = Backlog(aging: 7)
    backlog.add(runner, concurrency: concurrency, executors: nil, isOpen: true, isLoaded: true)
    for ticket in tickets { backlog.insert(ticket) }
    return backlog
  }

  private func window(of size: Int, from backlog: inout Backlog) -> [Backlog.Ticket]? {
    guard let first = backlog.next(at: .now)?.ticket else { return nil }
    guard first.mayJoinWindow else { return [first] }
    return backlog.formWindow(.random(), behind: first, of: runner, size: size, for: nil, at: .now)
  }

  private func tickets(using random: inout SplitMix, priorities: Int) -> [Backlog.Ticket] {
    (0..<200).map { (position: Int64) in
      let priority = Int.random(in: 0..<priorities, using: &random)
      var ticket = sampleTicket(position) { $0.priority = priority }
      ticket.runsAlone = Int.random(in: 0..<15, using: &random) == 0
      return ticket
    }
  }

  @Test func `windows keep the order of single starts, also with priorities`() {
    for seed in UInt64(1)...30 {
      var random = SplitMix(seed: seed, stream: "order")
      let tickets = tickets(using: &random, priorities: 3)
      let orders = [1, 40].map { longest in
        var (backlog, order) = (backlog(concurrency: 1, tickets), [JobID]())
        while let window = window(of: .random(in: 1...longest, using: &random), from: &backlog) {
          #expect(window.count == 1 || !window.contains(where: \.runsAlone))
          order += window.map(\.id)
          for ticket in window { backlog.drop(ticket.id) }
        }
        return order
      }
      #expect(orders[0] == orders[1] && orders[0].count == tickets.count, "seed \(seed)")
    }
  }

  @Test func `a window has one slot until its last job has ended or returned to its place`() {
    for seed in UInt64(1)...100 {
      var random = SplitMix(seed: seed, stream: "slots")
      var waiting = tickets(using: &random, priorities: 1)
      var (backlog, windows, ended) = (backlog(concurrency: 3, waiting), [[Backlog.Ticket]](), 0)
      repeat {
        while let window = window(of: .random(in: 1...8, using: &random), from: &backlog) {
          #expect(window.map(\.id) == waiting.prefix(window.count).map(\.id), "seed \(seed)")
          waiting.removeFirst(window.count)
          windows.append(window)
        }
        #expect(windows.count == 3 || windows.count < 3 && waiting.isEmpty, "seed \(seed)")
        let index = windows.indices.randomElement(using: &random)!
        let ticket = windows[index].remove(at: windows[index].indices.randomElement(using: &random)!)
        windows.removeAll(where: \.isEmpty)
        if Int.random(in: 0..<4, using: &random) == 0 {
          backlog.putBack(ticket)
          waiting = (waiting + [ticket]).sorted { $0.position < $1.position }
        } else {
          backlog.drop(ticket.id)
          ended += 1
        }
      } while !windows.isEmpty || !waiting.isEmpty
      #expect(ended == 200)
    }
  }

  @Test func `a window that runs elsewhere counts as one slot`() {
    var backlog = backlog(concurrency: 2, (10..<13).map { sampleTicket($0) })
    let (window, elsewhere) = (LeaseWindow.random(), (0..<3).map { sampleTicket($0).id })
    for id in elsewhere { backlog.occupy(id, of: runner, in: window) }
    #expect(backlog.next(at: .now) != nil)
    for id in elsewhere {
      #expect(backlog.next(at: .now) == nil)
      backlog.vacate(id, of: runner)
    }
    #expect(backlog.next(at: .now) != nil)
  }

  @Test func `the size follows the successes in a row, their time and their bytes`() {
    let now = ContinuousClock.now
    func sizes(after count: Int, took: Duration = .microseconds(10), bytes: Int = 10) -> WindowSizes {
      var sizes = WindowSizes()
      for _ in 0..<count { sizes.noteSuccess(of: .shell, took: took, bytes: bytes, at: now) }
      return sizes
    }
    #expect([0, 7, 8, 40, 5000].map { sizes(after: $0).size(for: .shell, at: now) } == [1, 1, 2, 10, 256])
    #expect(sizes(after: 5000, took: .milliseconds(3)).size(for: .shell, at: now) == 6)
    #expect(sizes(after: 5000, took: .milliseconds(11)).size(for: .shell, at: now) == 1)
    #expect(sizes(after: 5000, bytes: 64 << 10).size(for: .shell, at: now) == 4)
    var grown = sizes(after: 40)
    #expect(grown.size(for: .echo, at: now) == 1 && grown.size(for: .shell, at: now + .seconds(61)) == 1)
    grown.noteReturn(of: .shell)
    #expect(grown.size(for: .shell, at: now) == 9)
    grown.noteSuccess(of: .shell, took: .milliseconds(50), bytes: 10, at: now)
    #expect(grown.size(for: .shell, at: now) == 1)
  }
}
