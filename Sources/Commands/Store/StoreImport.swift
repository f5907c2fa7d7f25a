import ArgumentParser
import Glibc
import JSONRPC
import StoreTransfer
import Supervisor
import Terminal

/// `hero-supervisor store import`: puts an export into a store.
struct StoreImport: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Restore the contents of an export.",
    discussion: """
      Existing jobs are left unchanged, so repeating the command resumes an
      interrupted import. A job that was running when it was exported is queued
      again. Nothing after a damaged line is imported.

      A job whose id is taken is kept under a derived id. Of two versions of a key,
      schedule or setting, the later one stays, so no revocation is undone.

      An SQLite store must not be in use: stop its node, import, start it again.
      A PostgreSQL store may be in use; its nodes start on the imported backlog.

      EXAMPLES
        hero-supervisor store import jobs.jsonl
        hero-supervisor store import --config cluster.json jobs.jsonl
        hero-supervisor store import --paused --data-dir trial jobs.jsonl
        zstd -dc jobs.zst | hero-supervisor store import -

      EXIT STATUS
        0 complete; 1 the export is damaged, a write failed, or the store has a
        different job with the same id, or a runner with the same name and another
        queue; 2 invalid usage or configuration.
      """)

  @OptionGroup var store: StoreOptions
  @Argument(help: "The export; - for standard input.", completion: .file()) var file: String
  @Flag(help: "Hold all runners, schedules, services and webhooks until `store resume`.") var paused = false
  @Flag(help: "Print the summary as JSON.") var json = false

  func run() async throws {
    let descriptor = file == "-" ? STDIN_FILENO : open(file, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw CommandFailure.usage("cannot read \(file): \(errorText(errno))") }
    let reader = ExportReader(descriptor, named: name)
    let summary = try await store.withStore(MovableStore.openForImport) { store, configuration in
      var run = ImportRun(reader, into: store, configuration, pauses: paused)
      await run.run()
      return run.summary
    }
    StandardStreams.out(json ? summary.json.pretty() : summary.text)
    for warning in summary.warnings { StandardStreams.error("warning: \(warning)\n") }
    if let failure = summary.failure(of: name) { throw failure }
  }

  /// The input as messages name it.
  private var name: String { file == "-" ? "standard input" : file }
}

extension ImportSummary {
  fileprivate var text: String {
    var text = "imported \(counted(jobs, "job")) and \(counted(runners, "runner"))\n"
    if presentJobs + presentRunners > 0 {
      text += "\(counted(presentJobs, "job")) and \(counted(presentRunners, "runner")) already existed\n"
    }
    if records > 0 { text += "imported \(counted(records, "record")) of keys, schedules and settings\n" }
    if webhooks > 0 { text += "imported \(counted(webhooks, "pending webhook message"))\n" }
    if isPaused {
      text += "runners, schedules, services and webhooks are paused until `hero-supervisor store resume`\n"
    }
    return text
  }

  fileprivate var warnings: [String] {
    func list(_ names: [String], of count: Int) -> String {
      names.prefix(10).joined(separator: ", ") + (count > 10 ? ", …" : "")
    }
    var warnings: [String] = []
    if lacksRecords { warnings.append("an export of format 1 has no keys, schedules, runner settings or pauses") }
    if renamed > 0 {
      let ids = list(firstRenamed.map(\.rawValue), of: renamed)
      warnings.append("\(counted(renamed, "job")) with a duplicate id kept as \(ids)")
    }
    let names = Set(outdatedRecords).sorted()
    if !names.isEmpty {
      warnings.append(
        "the store keeps its later changes to keys, schedules or settings: \(list(names, of: names.count))")
    }
    return warnings
  }

  fileprivate var json: JSON {
    // `ok` only tests for a failure, so the file name for its message is left empty.
    var object: JSONObject = [
      "jobs": .int(Int64(jobs)), "runners": .int(Int64(runners)), "present_jobs": .int(Int64(presentJobs)),
      "present_runners": .int(Int64(presentRunners)), "conflicts": .int(Int64(conflicts)),
      "first_conflicts": .array(firstConflicts.map { .string($0) }), "ok": .bool(failure(of: "") == nil),
    ]
    object["records"] = .int(Int64(records))
    object["outdated_records"] = .int(Int64(outdatedRecords.count))
    object["webhooks"] = .int(Int64(webhooks))
    object["renamed"] = .int(Int64(renamed))
    object["first_renamed"] = .array(firstRenamed.map { .string($0.rawValue) })
    object["paused"] = .bool(isPaused)
    if case .line(let number, _)? = damage { object["damaged_line"] = .int(Int64(number)) }
    return .object(object)
  }

  /// Returns why the import is incomplete, or `nil` if it is complete.
  fileprivate func failure(of file: String) -> CommandFailure? {
    var hints: [String] = []
    if conflicts > 0 {
      hints.append("the store keeps its own version of \(firstConflicts.joined(separator: ", "))")
      if conflicts > firstConflicts.count { hints[0] += ", …" }
    }
    if let refusal {
      hints.append("once that is resolved, repeat the command to resume")
      return CommandFailure(
        message: "the import failed after \(counted(jobs, "job"))", hints: hints, refusal)
    }
    switch damage {
    case .truncated(let count)?:
      hints.append("everything before that was imported; `store export --resume` completes the file")
      return .failed("\(file) is truncated after line \(count)", hints: hints)
    case .line(let number, let reason)?:
      hints.append("everything before that line was imported, nothing after it")
      return .failed("\(file), line \(number) \(reason)", hints: hints)
    case .unreadable(let failure)?:
      return .failed("cannot read \(failure.path): \(failure.reason)", hints: hints)
    case nil:
      guard conflicts > 0 else { return nil }
      let noun = conflicts == 1 ? "one job or runner conflicts" : "\(conflicts) jobs or runners conflict"
      return .failed("\(noun) with existing data", hints: hints)
    }
  }
}
