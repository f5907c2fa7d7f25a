import Testing

@testable import Runners

struct ProblemListTests {
  @Test(arguments: [Problem.Kind.queueUnserved, .nodeAlone])
  func `a problem opens once it lasts, and survives short gaps`(kind: Problem.Kind) {
    let problem = Problem(kind, subject: "r", cause: "c", remedy: "r")
    var list = ProblemList()
    let shown = "xxxx.xxxxx..x....".enumerated().map { second, mark in
      list.update(mark == "x" ? [problem] : [], of: NodeName(trusted: "a"), at: Timestamp(milliseconds: Int64(second)))
      return list.open.first.map { "\($0.since.milliseconds)" } ?? "."
    }
    #expect(shown.joined() == ".........555555..")
  }

  @Test func `a list that is not updated for 30 s reports that, until the checks resume`() {
    var list = ProblemList()
    let shown = ".....x.......xxx".map { mark in
      let node = NodeName(trusted: "a")
      if mark == "x" { list.update([], of: node, at: .now) } else { list.age(by: .seconds(5), of: node, at: .now) }
      return list.open.map(\.problem.kind) == [.nodeUnhealthy] ? "!" : "."
    }
    #expect(shown.joined() == "...........!!!!.")
  }

  @Test func `the reports of several nodes become one problem with the earliest start`() {
    let problem = Problem(.nodeDown, subject: "c", cause: "c", remedy: "r")
    let (a, b) = (NodeName(trusted: "a"), NodeName(trusted: "b"))
    let merged = OpenProblem.merge([
      OpenProblem(problem: problem, since: Timestamp(milliseconds: 9), reporters: [a]),
      OpenProblem(problem: problem, since: Timestamp(milliseconds: 2), reporters: [b]),
    ])
    #expect(merged == [OpenProblem(problem: problem, since: Timestamp(milliseconds: 2), reporters: [a, b])])
  }
}
