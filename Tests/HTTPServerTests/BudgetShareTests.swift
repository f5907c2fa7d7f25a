import Testing

@testable import HTTPServer

struct BudgetShareTests {
  @Test("what one holder has of two budgets is moved together")
  func companions() {
    let (requests, answers) = (
      SharedBudget(limit: 100, unauthenticatedLimit: 30), SharedBudget(limit: 100, unauthenticatedLimit: 30)
    )
    let request = BudgetShare(of: requests)
    let answer = BudgetShare(of: answers, with: request)
    #expect(request.take(20) && answer.take(10))
    answer.markAuthenticated()
    #expect(requests.current.authenticated == 20 && answers.current.authenticated == 10 && answer.hasValidKey)
    #expect(requests.current.unauthenticated == 0 && answers.current.unauthenticated == 0)
  }

  @Test("a share goes back with its last reference")
  func lifetime() {
    let budget = SharedBudget(limit: 100, unauthenticatedLimit: 30)
    do {
      let share = BudgetShare(of: budget)
      #expect(share.take(20) && !share.take(20))
      #expect(share.bytes == 20 && budget.current.unauthenticated == 20)
      share.markAuthenticated()
      #expect(share.take(50))
      share.giveBack(10)
      #expect(budget.current.authenticated == 60 && budget.current.unauthenticated == 0)
    }
    #expect(budget.current.authenticated == 0)
  }
}
