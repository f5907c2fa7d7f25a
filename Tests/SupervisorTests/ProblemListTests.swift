import Testing

@testable import Health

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

  private let node = NodeName(trusted: "a")
  private let stopped = Problem(.runnerStopped, subject: "r", cause: "c", remedy: "r")

  /// Passes a list through its saved form into a new one.
  private func restarted(_ list: ProblemList) throws -> ProblemList {
    var next = ProblemList()
    next.remember(try #require(SavedProblem.list(list.saved.bytes)))
    return next
  }

  private func time(_ second: Int) -> Timestamp { Timestamp(milliseconds: Int64(second) * 1000) }

  @Test(arguments: [(0, 100), (7, 100), (8, 208)])
  func `a problem keeps its start if it is found again soon after two restarts`(gap: Int, start: Int) throws {
    let problem = Problem(.jobsFailing, subject: "r", runner: RunnerName(trusted: "r"), cause: "c", remedy: "r")
    var list = ProblemList()
    list.update([problem], of: node, at: time(100))
    list = try restarted(restarted(list))
    #expect(list.open.isEmpty && list.awaited == [problem])
    for second in 0..<gap { list.update([], of: node, at: time(200 + second)) }
    list.update([problem], of: node, at: time(200 + gap))
    #expect(list.open.map(\.since) == [time(start)])
  }

  @Test func `a long wait continues after a restart`() throws {
    var list = ProblemList()
    for second in 0..<3000 { list.update([stopped], of: node, at: time(second)) }
    list = try restarted(list)
    let opening = (3010..<4000).first { second in
      list.update([stopped], of: node, at: time(second))
      return !list.open.isEmpty
    }
    #expect(opening == 3599)
    #expect(list.open.map(\.since) == [time(0)])
  }

  @Test func `a problem that webhooks know does not wait again`() {
    var list = ProblemList()
    for second in 0..<5 { list.update([stopped], announced: [stopped], of: node, at: time(second)) }
    #expect(list.open.map(\.problem) == [stopped])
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
