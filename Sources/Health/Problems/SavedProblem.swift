import ExactText
import JSON

/// A problem as it outlasts a restart or a change of owner (docs/reference/storage-layouts.md).
package struct SavedProblem: Sendable {
  let problem: Problem
  let since: Timestamp
  /// Whether it had lasted long enough to be reported.
  let isOpen: Bool

  private static let maximumTextBytes = 1000

  /// Returns `nil` unless the bytes are a JSON list. Skips the entries that it cannot read.
  package static func list(_ bytes: [UInt8]) -> [SavedProblem]? {
    (try? JSON.parse(bytes))?.arrayValue?.compactMap { entry in
      guard let kind = entry["kind"]?.stringValue, let subject = entry["subject"]?.stringValue,
        let cause = entry["cause"]?.stringValue, let remedy = entry["remedy"]?.stringValue,
        let since = entry["since"]?.stringValue.flatMap(Timestamp.init(rfc3339:)), let isOpen = entry["open"]?.boolValue
      else { return nil }
      let runner = entry["runner"]?.stringValue.flatMap { try? RunnerName($0) }
      let problem = Problem(
        Problem.Kind(rawValue: kind), subject: subject, runner: runner, cause: cause, remedy: remedy)
      return SavedProblem(problem: problem, since: since, isOpen: isOpen)
    }
  }

  fileprivate var json: JSON {
    [
      "kind": .string(problem.kind.rawValue), "subject": .string(problem.subject),
      "runner": problem.runner.map { .string($0.rawValue) } ?? .null,
      "cause": .string(problem.cause.shortened(toBytes: Self.maximumTextBytes)),
      "remedy": .string(problem.remedy.shortened(toBytes: Self.maximumTextBytes)), "since": .string("\(since)"),
      "open": .bool(isOpen),
    ]
  }
}

extension [SavedProblem] {
  var bytes: [UInt8] { JSON.array(map(\.json)).serialized() }

  /// Whether a list has the same problems. A cause may change every second, which is not worth a write.
  func matches(_ other: [SavedProblem]) -> Bool {
    func outline(_ list: [SavedProblem]) -> [[UInt8]: [Int64]] {
      Dictionary(list.map { ($0.problem.id, [$0.since.milliseconds, $0.isOpen ? 1 : 0]) }) { $1 }
    }
    return outline(self) == outline(other)
  }
}
