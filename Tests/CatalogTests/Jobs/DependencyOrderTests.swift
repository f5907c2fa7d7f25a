import Catalog
import Testing

struct DependencyOrderTests {
  @Test func `jobs in a dependency cycle or behind one are blocked, and a chain is not`() {
    let order = DependencyOrder([("a", ["b"]), ("b", ["a"]), ("c", ["b"]), ("d", ["e"]), ("e", ["f"])])
    #expect(order.blocked == [0, 1, 2])
    #expect(order.sorted == [4, 3])
  }

  @Test func `the written order holds as far as the dependencies allow`() {
    let order = DependencyOrder([("a", ["c", "b", "b"]), ("b", []), ("c", ["b"]), ("d", [])])
    #expect(order.sorted == [1, 2, 0, 3])
    #expect(order.levels == [[1, 3], [2], [0]])
  }
}
