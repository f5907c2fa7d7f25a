import Supervisor
import Testing

@testable import Maintenance

struct DataLossesTests {
  @Test func `losses add up until none has followed for a day`() {
    let (start, node, hour) = (ContinuousClock.now, NodeName(trusted: "n1"), Duration.seconds(3600))
    var losses = DataLosses()
    losses.add(0, of: .audit, on: node, reason: "", at: start)
    losses.add(2, of: .output, on: node, reason: "slow", at: start)
    losses.add(3, of: .output, on: node, reason: "full", at: start + hour * 23)
    #expect(losses.recent(at: start + hour * 46).map { "\($0.count) \($0.reason)" } == ["5 full"])
    #expect(losses.recent(at: start + hour * 47).isEmpty)
    losses.add(1, of: .output, on: node, reason: "slow", at: start + hour * 48)
    #expect(losses.recent(at: start + hour * 48).map(\.count) == [1] && losses.total(of: .output) == 6)
  }

  @Test(arguments: [(0, 400, 300), (300, 100, 300), (400, 0, 300), (10, 30, 100)])
  func `the default size limit is three quarters of what the store could take`(file: Int, free: Int, limit: Int) {
    #expect(SizeRetention.defaultLimit(fileBytes: file << 20, freeBytes: free << 20) == limit << 20)
  }
}
