import Gossip
import Testing

@testable import JobModel
@testable import Queueing

struct StartRateTests {
  @Test func `the window opens when its oldest start leaves it`() {
    let (rate, zero) = (StartRate(starts: 2, seconds: 10), ContinuousClock.now)
    var latest = RecentStarts()
    for second in [0, 4, 10] { latest.add(zero + .seconds(second), by: rate) }
    let opening = zero + .seconds(14)
    #expect(latest.opening(by: rate, at: zero + .seconds(13)) == opening)
    #expect(latest.opening(by: rate, at: opening) == nil)
  }

  @Test(arguments: 1...20)
  func `owners with unrelated clocks start jobs exactly when one owner would`(seed: Int) {
    var random = SeededGenerator(seed: UInt64(seed))
    let rate = StartRate(starts: .random(in: 1...4, using: &random), seconds: 10)
    let (runner, isKeyed) = (RunnerName(trusted: "r"), seed.isMultiple(of: 2))
    func newOwner() -> Backlog {
      var backlog = Backlog()
      backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
      backlog.adjust(runner, concurrency: 1, executors: nil, isPaused: false, rate: isKeyed ? nil : rate)
      return backlog
    }
    var (backlog, now, time) = (newOwner(), ContinuousClock.now, Timestamp(milliseconds: 0))
    var (stored, starts) = ([RatedStart](), [ContinuousClock.Instant]())
    for step in 0..<200 {
      let pause = Duration.seconds(Int.random(in: 0...3, using: &random))
      (now, time) = (now + pause, time + pause)
      stored.removeAll { $0.expiry <= time }
      let event = Int.random(in: 0..<5, using: &random)
      if event == 0 {
        let other = Timestamp(milliseconds: .random(in: 0...1_000_000, using: &random))
        (backlog, stored, time) = (newOwner(), stored.map { $0.rebased(from: time, to: other) }, other)
      }
      if event <= 1 { backlog.countEarlier(stored.shuffled(using: &random), time: time, at: now) }
      backlog.insert(
        sampleTicket(Int64(starts.count)) {
          if isKeyed { $0.limit = ConcurrencyLimit(key: "k", concurrency: 1, rate: rate) }
        })
      let isAllowed = starts.count { $0 + rate.span > now } < rate.starts
      let start = backlog.next(at: now)
      #expect((start != nil) == isAllowed, "step \(step)")
      guard let start else { continue }
      starts.append(now)
      for (subject, rate) in backlog.rates(of: start) {
        stored.append(
          RatedStart(id: .init(queue: QueueName(trusted: "q")), subject: subject, time: time, expiry: time + rate.span))
      }
      backlog.drop(start.ticket.id)
    }
  }

  @Test func `only two numbers in range are parsed`() {
    #expect(StartRate(text: "10,0.5") == StartRate(starts: 10, seconds: 0.5))
    for text in ["0,1", "10001,1", "1,0", "1,nan", "1", "1,2,3"] { #expect(StartRate(text: text) == nil) }
  }
}
