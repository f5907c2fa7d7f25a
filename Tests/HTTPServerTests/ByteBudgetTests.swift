// The budget as a value.

import TestKit
import Testing

@testable import HTTPServer

@Suite("Byte budget")
struct ByteBudgetTests {
  private static func holding(_ bytes: Int, hasValidKey: Bool = false) -> ByteBudget.Holding {
    ByteBudget.Holding(bytes: bytes, hasValidKey: hasValidKey)
  }

  @Test("unauthenticated clients share a part, all share the whole")
  func limits() {
    let budget = Box(ByteBudget(limit: 100, unauthenticatedLimit: 30))
    #expect(budget.replace(.none, by: Self.holding(30)))
    #expect(!budget.replace(.none, by: Self.holding(1)))
    #expect(budget.replace(.none, by: Self.holding(70, hasValidKey: true)))
    #expect(!budget.replace(.none, by: Self.holding(1, hasValidKey: true)))
    #expect(budget.unauthenticated == 30 && budget.authenticated == 70)
    #expect(budget.refusedUnauthenticated == 1 && budget.refusedAuthenticated == 1)
    // The whole bounds unauthenticated clients too.
    #expect(budget.replace(Self.holding(30), by: .none))
    #expect(budget.replace(.none, by: Self.holding(20, hasValidKey: true)))
    #expect(!budget.replace(.none, by: Self.holding(11)))
    #expect(budget.replace(.none, by: Self.holding(10)))
  }

  @Test("what is refused changes nothing, and to hold less is never refused")
  func atomicity() {
    let budget = Box(ByteBudget(limit: 100, unauthenticatedLimit: 30))
    #expect(budget.replace(.none, by: Self.holding(20)))
    #expect(!budget.replace(Self.holding(20), by: Self.holding(31)))
    #expect(budget.unauthenticated == 20 && budget.authenticated == 0)
    #expect(budget.replace(.none, by: Self.holding(80, hasValidKey: true)))
    for bytes in stride(from: 20, through: 0, by: -5) where bytes < 20 {
      #expect(budget.replace(Self.holding(bytes + 5), by: Self.holding(bytes)))
    }
    #expect(budget.unauthenticated == 0 && budget.authenticated == 80)
  }

  @Test("who shows a key is moved to the others, with what it holds")
  func moving() {
    let budget = Box(ByteBudget(limit: 100, unauthenticatedLimit: 30))
    #expect(budget.replace(.none, by: Self.holding(30)))
    #expect(budget.replace(Self.holding(30), by: Self.holding(30, hasValidKey: true)))
    #expect(budget.unauthenticated == 0 && budget.authenticated == 30)
    #expect(budget.replace(Self.holding(30, hasValidKey: true), by: Self.holding(100, hasValidKey: true)))
  }

  @Test(
    "whatever holders do, the sums are those of what they hold, and within the limits",
    arguments: 1...3 as ClosedRange<UInt64>)
  func sums(seed: UInt64) {
    var random = SplitMix(state: seed)
    let budget = Box(ByteBudget(limit: 1000, unauthenticatedLimit: 200))
    var holdings = Array(repeating: ByteBudget.Holding.none, count: 20)
    for _ in 0..<20_000 {
      let who = Int(random.next() % 20)
      let wanted = Self.holding(Int(random.next() % 150), hasValidKey: random.next().isMultiple(of: 2))
      if budget.replace(holdings[who], by: wanted) { holdings[who] = wanted }
      #expect(budget.authenticated == holdings.filter(\.hasValidKey).reduce(0) { $0 + $1.bytes })
      #expect(budget.unauthenticated == holdings.filter { !$0.hasValidKey }.reduce(0) { $0 + $1.bytes })
      #expect(budget.authenticated + budget.unauthenticated <= 1000 && budget.unauthenticated <= 200)
    }
    for holding in holdings { #expect(budget.replace(holding, by: .none)) }
    #expect(budget.authenticated == 0 && budget.unauthenticated == 0)
  }
}

/// A budget that can be changed within an expectation.
@dynamicMemberLookup
private final class Box {
  private var budget: ByteBudget

  init(_ budget: ByteBudget) { self.budget = budget }

  func replace(_ old: ByteBudget.Holding, by new: ByteBudget.Holding) -> Bool { budget.replace(old, by: new) }

  subscript<Value>(dynamicMember path: KeyPath<ByteBudget, Value>) -> Value { budget[keyPath: path] }
}
