import Cluster
import EventLoop
import ExactText
import Gossip
import Logging

/// Where a node saves its problems. Those of its runners are replicated, so that they follow a runner to its next owner.
/// The others are in a file, since many nodes find the same ones, and would all tell each other.
package struct ProblemStorage: Sendable {
  private let keeper: RecordKeeper
  private let records: RecordCache<[SavedProblem]>
  private let path: String
  /// What the file has.
  private(set) var own: [SavedProblem]

  /// - Parameters:
  ///   - records: the cache of `RecordKind.runnerProblems`.
  ///   - own: what the file at `path` has.
  package init(_ keeper: RecordKeeper, _ records: RecordCache<[SavedProblem]>, path: String, own: [SavedProblem]) {
    (self.keeper, self.records, self.path, self.own) = (keeper, records, path, own)
  }

  var ofRunners: [RunnerName: [SavedProblem]] {
    Dictionary(uniqueKeysWithValues: records.all.map { (RunnerName(trusted: $0.key.rawValue), $0.value) })
  }

  /// The problems that the owners of runners have saved as open.
  package var openOfRunners: [Problem] { records.all.values.joined().filter(\.isOpen).map(\.problem) }

  mutating func save(own problems: [SavedProblem]) async throws(UVError) {
    if problems.matches(own) { return }
    try await SideThreads.state.run { [path] () throws(UVError) in try DurableFile.write(problems.bytes, to: path) }
    own = problems
  }

  /// - Parameter problems: an empty list removes a runner's record.
  func save(ofRunners problems: [RunnerName: [SavedProblem]]) async throws(RecordsUnwritable) {
    let changed = problems.filter { !$1.matches(records[$0.rawValue] ?? []) }
    if changed.isEmpty { return }
    let subjects = changed.keys.map { Record.Subject(kind: .runnerProblems, name: ExactText($0.rawValue)) }
    _ = try await keeper.change(each: subjects) { (subject, _, _) throws(Never) in
      changed[RunnerName(trusted: subject.name.rawValue)].map { $0.isEmpty ? .remove(body: []) : .set(body: $0.bytes) }
    }
  }
}
