import JSONRPC
import Terminal

/// What a node says that a stop or retry covers: the result of a dry run of `jobs.stop` or `jobs.retry`.
struct PlannedChange {
  /// In the order in which the node handles them.
  private(set) var entries: [JSON]
  /// The selected jobs that would be refused, each with its `id` and `error`.
  let refused: [JSON]
  let missing: MissingMembers
  private let ids: [JSON]
  private var notes: [JSON]

  /// The most jobs that a node plans at once.
  private static let limit = 100_000

  /// Returns `nil` if the key may not ask, or the selection is too large or has an invalid id.
  /// - Parameter selector: `filter` or `ids`.
  /// - Throws: in those cases too, if the action has `planFields`.
  init?(_ action: JobAction, _ selector: JSONObject, _ calls: JobCalls) async throws(CommandFailure) {
    guard let method = action.planMethod else { return nil }
    let unplanned = CommandFailure(
      message: "--skip-stopped takes at most \(Self.limit) selected jobs", status: .refused)
    var params = JSONObject(members: selector.members + calls.fields.members + action.planFields.members)
    (params["dry_run"], params["limit"]) = (true, .int(Int64(Self.limit)))
    let result: JSON
    do throws(CommandFailure) { result = try await calls.node.call(method, .object(params)) } catch {
      let codes = [ErrorCode.invalidParams, ErrorCode.unauthorized, ErrorCode.responseTooBig]
      guard codes.contains(where: { $0 == error.code }) else { throw error }
      if action.planFields.isEmpty { return nil }
      throw error.code == ErrorCode.responseTooBig ? unplanned : error
    }
    guard let plan = result["plan"]?.elements, result["more"] == false else {
      if action.planFields.isEmpty { return nil }
      throw unplanned
    }
    (entries, refused) = (plan, result["refused"]?.elements ?? [])
    (ids, notes) = (result["ids"]?.elements ?? [], result["notes"]?.elements ?? [])
    missing = MissingMembers(names: result["unreachable"]?.strings ?? [])
  }

  /// Drops the entries and notes of other jobs.
  mutating func keep(_ ids: Set<String>) {
    entries.removeAll { !ids.contains(($0["run"] ?? $0["id"])?.cell ?? "") }
    notes.removeAll { ids.isDisjoint(with: $0["ids"]?.strings ?? []) }
  }

  /// How many of the selected jobs were stopped on purpose.
  var stoppedCount: Int { Int(notes.first { $0["kind"] == "stopped" }?["count"]?.intValue ?? 0) }

  /// The entries in the order in which they were found.
  var listing: [JSON] {
    let byID = Dictionary(entries.map { ($0[cell: "id"], $0) }) { $1 }
    return ids.compactMap { byID[$0.cell] }
  }

  /// The jobs that need a call of their own, in stages. Refused ones lead, so that their calls report why.
  var stages: [[String]] {
    let calls = Dictionary(grouping: entries.filter { $0["run"] == nil }) { $0["stage"]?.intValue ?? 0 }
    return ([refused] + calls.sorted { $0.key < $1.key }.map(\.value)).map { $0.map { $0[cell: "id"] } }
  }

  /// Splits the entries into parts of about this size. A run stays with its steps, which precede it.
  func parts(of size: Int) -> [ArraySlice<JSON>] {
    var (parts, start): ([ArraySlice<JSON>], Int) = ([], 0)
    for index in entries.indices where entries[index]["run"] == nil {
      guard index + 1 - start >= size || index + 1 == entries.count else { continue }
      parts.append(entries[start...index])
      start = index + 1
    }
    return parts
  }

  /// Asks before a step runs again on a dependency that is kept, if a clean-up has run since. A dump would otherwise run
  /// without its mount.
  func confirmUndoneSteps(_ calls: JobCalls) async throws(CommandFailure) {
    guard notes.contains(where: { $0["kind"] == "clean_up_repeated" }) else { return }
    let repeated = Set(entries.map { $0[cell: "id"] })
    let cleanUps = Set(notes.filter { $0["kind"] == "clean_up_repeated" }.flatMap { $0["ids"]?.strings ?? [] })
    let jobs = try await calls.lookUp(repeated.sorted())
    // A clean-up runs after the steps that it may undo, and so names them.
    let covered = Set(jobs.filter { cleanUps.contains($0[cell: "id"]) }.flatMap { $0["after"]?.strings ?? [] })
    let steps = jobs.filter { $0["always"] != true && $0["run"]?["role"] != "closing" }
    let kept = Set(steps.flatMap { $0["after"]?.strings ?? [] }).intersection(covered).subtracting(repeated).sorted()
    guard let first = kept.first else { return }
    let names = first + (kept.count > 1 ? " and \(kept.count - 1) more" : "")
    guard Question.canBeAsked else {
      throw .usage(
        "the retry would rely on \(names), which a clean-up may have undone", hints: ["pass --yes to retry anyway"])
    }
    guard Question.isConfirmed("retry without repeating \(names.printable())?") else {
      throw .failed("cancelled; no jobs were changed")
    }
  }

  /// Prints the notes, each with the command that covers the rest.
  func printNotes() {
    var hinted: Set<String> = []
    for note in notes {
      let targets = (note["retry"]?.strings ?? []).map { shellWord($0) }.joined(separator: " ")
      let hint: String? =
        switch note[cell: "kind"] {
        case "spared": "`job stop --force` stops clean-ups too"
        case "not_started": "`--status created` selects such jobs"
        case "stopped": "`--skip-stopped` leaves such jobs out"
        case "stale" where targets.isEmpty: "`job run --resume` repeats them"
        case "clean_up_repeated": "`job run --resume --from STEP` repeats a completed step"
        case "stale": "repeat with `hero-supervisor job retry \(targets)`, or use `job run --resume`"
        default: targets.isEmpty ? nil : "`hero-supervisor job retry \(targets)` covers the rest"
        }
      let level = ["stale", "unsearched", "others_unsearched"].contains(note[cell: "kind"]) ? "warning" : "note"
      StandardStreams.error("\(level): \(note[cell: "message"].printable())\n")
      if let hint, hinted.insert(hint).inserted { StandardStreams.error("  \(hint.printable())\n") }
    }
  }
}
