import Cluster
import ExactText
import Gossip
import JobModel
import Synchronization
import TLS

/// Reads and writes the replicated `RunNote`s.
package final class RunNotes: Sendable {
  private struct State {
    var notes: [JobID: RunNote] = [:]
    /// A removed record has only its name.
    var runs: [ExactText: JobID] = [:]
    weak var keeper: RecordKeeper?
    var observer: (@Sendable () -> Void)?
  }
  private let state = Mutex(State())

  package subscript(run: JobID) -> RunNote? { state.withLock { $0.notes[run] } }

  /// Sorted by the runs' ids, and so a schedule's by time.
  package var all: [RunNote] { state.withLock { Array($0.notes.values) }.sorted { $0.run < $1.run } }

  /// Returns the note that keeps a job from starting.
  package func withholding(_ id: JobID) -> RunNote? {
    state.withLock { state in
      if state.notes.isEmpty { return nil }
      let notes = id.possibleRuns.compactMap { state.notes[$0] }
      return notes.first { $0.withholdsJobs && ($0.steps.isEmpty || $0.steps.contains(id)) }
    }
  }

  /// Without a keeper, nothing is written.
  package func write(to keeper: RecordKeeper) { state.withLock { $0.keeper = keeper } }

  package func observe(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.observer = observer } }

  func learn(_ record: Record) { if record.kind == .runNote { store(Self.note(in: record), as: record.name) } }

  /// Drops the note of a record that a cutoff has removed.
  package func forget(_ record: Record) {
    if record.kind == .runNote, !record.isRemoved { store(nil, as: record.name) }
  }

  private func store(_ note: RunNote?, as name: ExactText) {
    let observer = state.withLock { state in
      if let former = state.runs.removeValue(forKey: name) { state.notes[former] = nil }
      if let note { (state.runs[name], state.notes[note.run]) = (note.run, note) }
      return state.observer
    }
    observer?()
  }

  /// Writes a note, and returns once the reachable members have it.
  package func set(_ note: RunNote) async throws(SupervisorError) {
    try await change(note.run) { _ in .set(body: note.wireBytes) }
  }

  /// Writes a note, unless its run has one.
  package func add(_ note: RunNote) async throws(SupervisorError) {
    try await change(note.run) { $0 == nil ? .set(body: note.wireBytes) : nil }
  }

  /// Replaces or, for `nil`, removes a note, unless it has changed meanwhile.
  package func replace(_ note: RunNote, with next: RunNote?) async throws(SupervisorError) {
    try await change(note.run) { known in
      guard known == note else { return nil }
      return next.map { .set(body: $0.wireBytes) } ?? .remove(body: [])
    }
  }

  private func change(_ run: JobID, _ decide: @Sendable (RunNote?) -> RecordKeeper.Change?)
    async throws(SupervisorError)
  {
    guard let keeper = state.withLock({ $0.keeper }) else { return }
    // An id can be longer than a record's name.
    let name = ExactText(SHA256.digest(Array(run.rawValue.utf8)).prefix(16).hexadecimal)
    do throws(RecordsUnwritable) {
      _ = try await keeper.change(Record.Subject(kind: .runNote, name: name)) { (record, _) throws(Never) in
        decide(record.flatMap(Self.note(in:)))
      }
    } catch {
      throw .store(.unavailable("cannot save the state of run \(run): \(error.reason)"))
    }
  }

  private static func note(in record: Record) -> RunNote? {
    record.isRemoved ? nil : try? RunNote(wireBytes: record.body)
  }
}
