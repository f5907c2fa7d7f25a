import Gossip
import Testing

@testable import Catalog

struct FiringTests {
  @Test func `a firing that a lost node has announced is kept until that node has made it`() throws {
    let (a, b) = (MemberName("a"), MemberName("b"))
    let announced = Firing(time: 10, isDone: false)
    // Whoever announced it makes it: nobody else owes it.
    #expect(Firing(time: 10, isDone: true).following((announced, a), at: a).owed.isEmpty)
    var next = Firing(time: 20, isDone: false).following((announced, a), at: b)
    #expect(next.owed == [Firing.Owed(node: "a", time: 10)])
    next = Firing(time: 20, isDone: true).following((next, b), at: b)
    next = Firing(time: 30, isDone: false).following((next, b), at: b)
    #expect(next.owed == [Firing.Owed(node: "a", time: 10)] && Firing(body: next.body) == next)
  }
}
