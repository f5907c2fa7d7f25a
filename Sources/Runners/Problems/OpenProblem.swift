import Cluster

/// A problem with its start and the nodes that report it.
package struct OpenProblem: Hashable, Sendable {
  package let problem: Problem
  /// By the clock of the first reporter.
  package let since: Timestamp
  package let reporters: [NodeName]

  package init(problem: Problem, since: Timestamp, reporters: [NodeName]) {
    (self.problem, self.since, self.reporters) = (problem, since, reporters)
  }

  /// Lists each problem of several nodes once, oldest first.
  package static func merge(_ reports: some Sequence<OpenProblem>) -> [OpenProblem] {
    func isEarlier(_ a: OpenProblem, _ b: OpenProblem) -> Bool {
      a.since != b.since ? a.since < b.since : a.problem.id.lexicographicallyPrecedes(b.problem.id)
    }
    let merged = Dictionary(reports.sorted(by: isEarlier).map { ($0.problem.id, $0) }) { first, later in
      OpenProblem(problem: first.problem, since: first.since, reporters: (first.reporters + later.reporters).sorted())
    }
    return merged.values.sorted(by: isEarlier)
  }
}

extension OpenProblem: WireValue {
  package func encode(into writer: inout WireWriter) {
    for text in [problem.kind.rawValue, problem.subject] { writer.add(text) }
    writer.add(problem.runner)
    for text in [problem.cause, problem.remedy] { writer.add(text) }
    writer.add(since)
    writer.add(reporters)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let (kind, subject): (String, String) = (try reader.value(), try reader.value())
    let runner: RunnerName? = try reader.value()
    problem = Problem(
      Problem.Kind(rawValue: kind), subject: subject, runner: runner, cause: try reader.value(),
      remedy: try reader.value())
    since = try reader.value()
    reporters = try reader.value()
  }
}
