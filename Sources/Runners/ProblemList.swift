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

/// Turns one node's periodic findings into problems that do not flap. It is only in memory, so it works on a full disk.
package struct ProblemList {
  /// A problem that returns within this many checks has not ended.
  private static let checksToResolve = 3
  private static let longestPause = Duration.seconds(30)
  private var timeSinceUpdate = Duration.zero
  private var entries: [[UInt8]: (open: OpenProblem, seen: Int, missed: Int)] = [:]

  package var open: [OpenProblem] { entries.values.filter { $0.seen >= $0.open.problem.kind.patience }.map(\.open) }

  /// Counts time in which the node was running. A check that hangs would otherwise freeze the list, perhaps as empty.
  package mutating func age(by time: Duration, of node: NodeName, at now: Timestamp) {
    timeSinceUpdate += time
    guard timeSinceUpdate >= Self.longestPause else { return }
    let problem = Problem(
      .nodeUnhealthy, subject: node.rawValue,
      cause: "its checks have not finished for 30 s, so its list of problems may be outdated",
      remedy: "look for a disk or mount that hangs on that node, and restart it")
    guard entries[problem.id] == nil else { return }
    entries[problem.id] = (OpenProblem(problem: problem, since: now, reporters: [node]), problem.kind.patience, 0)
  }

  /// Takes the result of one check. Findings of one kind and subject become one problem.
  package mutating func update(_ findings: [Problem], of node: NodeName, at now: Timestamp) {
    timeSinceUpdate = .zero
    let current = Dictionary(findings.map { ($0.id, $0) }) { first, other in
      var both = first
      if other.cause != first.cause { both.cause += "; \(other.cause)" }
      if other.remedy != first.remedy { both.remedy += "; \(other.remedy)" }
      return both
    }
    for (id, entry) in entries where current[id] == nil {
      let stays = entry.seen >= entry.open.problem.kind.patience && entry.missed + 1 < Self.checksToResolve
      entries[id] = stays ? (entry.open, entry.seen, entry.missed + 1) : nil
    }
    for (id, problem) in current {
      let known = entries[id]
      let open = OpenProblem(problem: problem, since: known?.open.since ?? now, reporters: [node])
      entries[id] = (open, (known?.seen ?? 0) + 1, 0)
    }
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
