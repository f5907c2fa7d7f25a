import ArgumentParser
import Glibc
import JSONRPC
import Supervisor
import SupervisorClient
import Terminal

/// `hero-supervisor schedule backfill`. The cluster carries it out, so this only follows.
struct ScheduleBackfill: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backfill", abstract: "Run a schedule's firings of a past period.",
    discussion: """
      Both dates are included, in the schedule's time zone. Completed runs are
      kept, and failed ones are replaced. The backfill continues without this
      command; repeat it to follow again.

      EXAMPLES
        hero-supervisor schedule backfill nightly --from 2026-12-01 \\
          --to 2026-12-31 --parallel 4
        hero-supervisor schedule backfill nightly --cancel

      EXIT STATUS
        0 all runs completed
        1 a run failed, or the backfill was cancelled
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String
  @Option(help: ArgumentHelp("The first date, such as 2026-12-01.", valueName: "date")) var from: String?
  @Option(help: ArgumentHelp("The last date.", valueName: "date")) var to: String?
  @Option(help: ArgumentHelp("How many runs at a time, at most 32. (default: 1)", valueName: "runs")) var parallel: Int?
  @Flag(help: "Also repeat the runs that have completed.") var rerun = false
  @Flag(help: "Print what would happen to each firing, and change nothing.") var dryRun = false
  @Flag(help: "Run the firings of which no record remains without asking.") var yes = false
  @Flag(help: "Start no further runs, and end the report of failed ones.") var cancel = false

  func validate() throws {
    if cancel, from != nil || to != nil || parallel != nil || rerun || dryRun {
      throw ValidationError("--cancel takes no other option")
    }
    if !cancel, from == nil || to == nil { throw ValidationError("pass --from DATE and --to DATE") }
  }

  func run() async throws {
    let node = try NodeConnection.open(client)
    if cancel {
      let backfill = try await node.call("schedule.backfill", ["name": .string(name), "cancel": true])["backfill"]
      return report(backfill ?? .null)
    }
    let result = try await start(on: node)
    if dryRun { return print(plan: result["plan"] ?? .null) }
    if result["attached"] == true { StandardStreams.error("following the backfill that is under way\n") }
    let backfill = try await follow(result["backfill"] ?? .null, on: node)
    report(backfill)
    if backfill["state"] == "completed" { return }
    guard let first = backfill["failed_runs"]?[0]?.cell else {
      throw CommandFailure.failed("the backfill was cancelled")
    }
    throw CommandFailure.failed(
      "\(backfill[cell: "failed"]) of \(backfill[cell: "total"]) runs failed",
      hints: [
        "see why with `hero-supervisor job show \(shellWord(first))`",
        "repeat this command\(rerun ? " without --rerun" : "") to run only the failed ones again",
      ])
  }

  private func start(on node: NodeConnection) async throws(CommandFailure) -> JSON {
    var request: JSONObject = [
      "name": .string(name), "from": .string(from ?? ""), "to": .string(to ?? ""), "rerun": .bool(rerun),
      "dry_run": .bool(dryRun), "confirm": .bool(yes), "parallel": .int(Int64(parallel ?? 1)),
    ]
    do throws(ClientError) {
      return try await node.client.answer(to: "schedule.backfill", .object(request), timeout: nil).result
    } catch {
      var failure = node.failure(error, calling: "schedule.backfill")
      guard case .rpc(let code, let message, let data) = error else { throw failure }
      if let (field, remark) = JSONRPCError(code: code, message: message, data: data).fault {
        failure.message = "--\(field.trimmingPrefix("params."))\(remark)"
      }
      guard data?["unknown"] != nil else { throw failure }
      guard Question.canBeAsked else { throw .usage(failure.message, hints: ["pass --yes to run them"]) }
      try Question.requireConsent("\(failure.message)\nrun them?")
    }
    request["confirm"] = true
    return try await node.call("schedule.backfill", .object(request))
  }

  private func follow(_ started: JSON, on node: NodeConnection) async throws(CommandFailure) -> JSON {
    let console = JobConsole()
    defer { console.clearProgress() }
    await node.onSignal(SIGINT) { [name] in
      let hint = "cancel it with `hero-supervisor schedule backfill \(shellWord(name)) --cancel`"
      console.notice(CommandFailure.failed("stopped following; the backfill continues", hints: [hint]).rendered)
      Glibc.exit(ExitStatus.interrupted.rawValue)
    }
    let start = ContinuousClock.now
    var (backfill, reported, lastAnswer) = (started, Set<String>(), start)
    while true {
      let notices = (backfill["failed_runs"]?.strings ?? []).map { "run \($0) failed" }
      for text in notices + [backfill["waiting"]?.stringValue.map { "waiting: \($0)" }].compactMap(\.self)
      where reported.insert(text).inserted { console.notice(text.printable() + "\n") }
      guard ["running", "cancelling"].contains(backfill[cell: "state"]) else { return backfill }
      let elapsed = start.duration(to: .now)
      let done = ["completed", "failed", "kept"].reduce(0) { $0 + Int(backfill[$1]?.intValue ?? 0) }
      let bar = ProgressLine.bar(done, of: Int(backfill["total"]?.intValue ?? 0))
      console.showProgress("\(bar) \(Self.counts(of: backfill)), \(ProgressLine.elapsed(elapsed))")
      try? await Task.sleep(for: min(.milliseconds(20) + elapsed / 50, .seconds(1)))
      let latest: JSON?
      do { latest = try await node.call("schedule.get", ["name": .string(name)])["backfill"] } catch {
        guard error.isTransient || error.status == .unreachable && .now - lastAnswer < ContextWatch.patience else {
          var failure = error
          if error.status == .unreachable {
            failure.hints.append("the backfill continues; repeat the command to follow it")
          }
          throw failure
        }
        continue
      }
      lastAnswer = .now
      // After a failover, this node may not have heard of it yet.
      guard let latest, latest[cell: "requested_at"] >= started[cell: "requested_at"] else { continue }
      guard latest["id"] == started["id"] else { throw .failed("another backfill of \(name) has replaced this one") }
      backfill = latest
    }
  }

  /// Such as `12 completed, 1 failed of 31`.
  static func counts(of backfill: JSON) -> String {
    let parts = ["completed", "failed", "kept"].filter { backfill[$0] != 0 }.map { "\(backfill[cell: $0]) \($0)" }
    return "\(parts.isEmpty ? "0 completed" : parts.joined(separator: ", ")) of \(backfill[cell: "total"])"
  }

  static func summary(of backfill: JSON) -> String {
    "\(backfill[cell: "from"]) to \(backfill[cell: "to"]) \(backfill[cell: "state"]): \(counts(of: backfill))"
  }

  private func report(_ backfill: JSON) {
    if client.json { return StandardStreams.out(json: backfill) }
    StandardStreams.out("backfill \(Self.summary(of: backfill))\n")
  }

  private func print(plan: JSON) {
    if client.json { return StandardStreams.out(json: plan) }
    let words = ["unknown": "run (may have completed before)", "wait": "wait (unfinished)", "keep": "keep (completed)"]
    let rows = plan.elements.map {
      $0.cells("scheduled_at", "job_id") + [words[$0[cell: "action"]] ?? $0[cell: "action"]]
    }
    StandardStreams.out(table: Table(["SCHEDULED FOR", "JOB", "ACTION"], rows: rows).rendered)
  }
}
