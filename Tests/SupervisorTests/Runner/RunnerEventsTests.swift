import Synchronization
import Testing

@testable import Runners

@Suite struct RunnerEventsTests {
  @Test func `the stack does not deepen with each event`() {
    let events = RunnerEvents()
    let depths = Mutex<Set<Int>>([])
    events.observe { _ in
      var marker = 0
      let address = withUnsafeMutablePointer(to: &marker) { Int(bitPattern: $0) }
      depths.withLock { _ = $0.insert(address) }
    }
    for _ in 0..<100 { events.send(.hasWork(RunnerName(trusted: "r"))) }
    let count = depths.withLock { $0.count }
    #expect(count == 1)
  }
}
