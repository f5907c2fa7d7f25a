/// Turns one node's periodic findings into problems that do not flap. It needs no disk, so it works on a full one.
struct ProblemList {
  private struct Entry {
    var open: OpenProblem
    /// The checks that have found it.
    var seen: Int
    var missed = 0

    var isOpen: Bool { seen >= open.problem.kind.row.patience }
  }

  /// A problem that returns within this many checks has not ended.
  private static let checksToResolve = 3
  /// A saved problem that is found again within this many checks keeps its start. Later, webhooks may have been told of
  /// its end, and the start identifies an announcement.
  private static let checksToContinue = 8
  private static let longestPause = Duration.seconds(30)
  private var timeSinceUpdate = Duration.zero
  private var entries: [[UInt8]: Entry] = [:]
  /// What an earlier process or owner has saved, until it is found again.
  private var remembered: [[UInt8]: (saved: SavedProblem, checksLeft: Int)] = [:]

  var open: [OpenProblem] { entries.values.filter(\.isOpen).map(\.open) }

  /// What the next process or owner must know: the open problems, and those whose wait is too long to repeat.
  var saved: [SavedProblem] {
    let lasting = entries.values.filter { $0.isOpen || $0.open.problem.kind.row.patience > Problem.Kind.brief }
    return lasting.map { SavedProblem(problem: $0.open.problem, since: $0.open.since, isOpen: $0.isOpen) }
      + remembered.values.map(\.saved)
  }

  /// The saved problems that were open, and have yet to be found again.
  var awaited: [Problem] { remembered.values.filter(\.saved.isOpen).map(\.saved.problem) }

  mutating func remember(_ problems: [SavedProblem]) {
    for saved in problems where entries[saved.problem.id] == nil {
      remembered[saved.problem.id] = (saved, Self.checksToContinue)
    }
  }

  /// Counts time in which the node was running. A check that hangs would otherwise freeze the list, perhaps as empty.
  mutating func age(by time: Duration, of node: NodeName, at now: Timestamp) {
    timeSinceUpdate += time
    guard timeSinceUpdate >= Self.longestPause else { return }
    let problem = Problem(
      .nodeUnhealthy, subject: node.rawValue,
      cause: "its checks have not finished for 30 s, so its list of problems may be outdated",
      remedy: "look for a disk or mount that hangs on that node, and restart it")
    guard entries[problem.id] == nil else { return }
    let open = OpenProblem(problem: problem, since: now, reporters: [node])
    entries[problem.id] = Entry(open: open, seen: problem.kind.row.patience)
  }

  /// Takes the result of one check. Findings of one kind and subject become one problem.
  /// - Parameter announced: the problems that webhooks know as open, whose long wait is therefore over.
  mutating func update(_ findings: [Problem], announced: [Problem] = [], of node: NodeName, at now: Timestamp) {
    timeSinceUpdate = .zero
    let current = Dictionary(findings.map { ($0.id, $0) }) { first, other in
      var both = first
      if other.cause != first.cause { both.cause += "; \(other.cause)" }
      if other.remedy != first.remedy { both.remedy += "; \(other.remedy)" }
      return both
    }
    for (id, entry) in entries where current[id] == nil {
      entries[id]?.missed += 1
      if !entry.isOpen || entry.missed + 1 >= Self.checksToResolve { entries[id] = nil }
    }
    let announcedIDs = Set(announced.map(\.id))
    for (id, problem) in current {
      var (since, seen) = (now, 0)
      if let known = entries[id] {
        (since, seen) = (known.open.since, known.seen)
      } else if let saved = remembered.removeValue(forKey: id)?.saved {
        since = min(saved.since, now)
        seen = saved.isOpen ? problem.kind.row.patience : Int((now.milliseconds - since.milliseconds) / 1000)
      } else if announcedIDs.contains(id) {
        seen = max(0, problem.kind.row.patience - Problem.Kind.brief)
      }
      entries[id] = Entry(open: OpenProblem(problem: problem, since: since, reporters: [node]), seen: seen + 1)
    }
    remembered = remembered.compactMapValues { $0.checksLeft > 1 ? ($0.saved, $0.checksLeft - 1) : nil }
  }
}
