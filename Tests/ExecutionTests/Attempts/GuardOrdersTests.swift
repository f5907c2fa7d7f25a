import Testing

@testable import Execution

@Suite struct GuardOrdersTests {
  @Test func `each deadline covers its own job, and none moves that of the node`() {
    var orders = GuardOrders()
    for line in ["=50", "+2", "@2 10", "+3", "@3 10", "@3 90", "+4", "@4 5", "-4", "+4", "@0 5", "@0"] {
      orders.read(Array(line.utf8))
    }
    #expect(orders.nextDeadline == 10)
    let first = orders.expire(at: 20)
    #expect(!first.isNode && first.launchers == [2])
    #expect(orders.nextDeadline == 50)
    let second = orders.expire(at: 50)
    #expect(second.isNode && second.launchers.isEmpty)
  }
}
