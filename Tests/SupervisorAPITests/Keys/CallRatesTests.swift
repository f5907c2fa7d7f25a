import JSONRPC
import Synchronization
import Testing

@testable import SupervisorAPI

struct CallRatesTests {
  @Test("a key may make so many calls in a second, which come back evenly; another key has its own")
  func rates() throws {
    let time = Mutex(ContinuousClock.now)
    let rates = CallRates<Int>(perSecond: 4, of: "key", setting: "") { time.withLock { $0 } }
    func isAllowed(_ number: Int = 1) -> Bool { (try? rates.take(from: [number])) != nil }
    #expect((0..<6).map { _ in isAllowed() } == [true, true, true, true, false, false])
    #expect(isAllowed(2))
    // Eviction drops no bucket that is in use.
    #expect((3..<1000).allSatisfy { isAllowed($0) })
    #expect(throws: JSONRPCError.self) { try rates.take(from: [1]) }
    time.withLock { $0 += .milliseconds(500) }
    #expect((0..<3).map { _ in isAllowed() } == [true, true, false])
    time.withLock { $0 += .seconds(3600) }
    #expect((0..<6).count { _ in isAllowed() } == 4)
  }

  @Test func `a call that is refused for one client costs the others nothing`() {
    let time = ContinuousClock.now
    let rates = CallRates<Int>(perSecond: 1, of: "caller_id", setting: "") { time }
    let calls: [[Int]] = [[2], [1, 2, 3], [1, 3], [1], [3], []]
    let allowed = calls.map { (try? rates.take(from: $0)) != nil }
    #expect(allowed == [true, false, true, false, false, true])
  }
}
