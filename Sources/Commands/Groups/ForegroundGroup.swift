import EventLoop
import Glibc
import JSONRPC
import Supervisor
import Synchronization
import Terminal

/// Runs an array or a pipeline: shows its progress, prints the outputs in order and downloads the artifacts.
final class ForegroundGroup: Sendable {
  private let group: JobGroup
  private let options: ForegroundOptions
  private var printsJSON: Bool { options.printsJSON }
  /// `nil` leaves the artifacts where they are.
  private let destination: DownloadOptions?
  private let console = JobConsole()
  private let isInterrupted = Atomic(false)

  /// How many members' outputs are fetched and held at a time.
  private static let maximumConcurrent = 16

  init(_ group: JobGroup, options: ForegroundOptions, destination: DownloadOptions?) {
    (self.group, self.options, self.destination) = (group, options, destination)
  }

  func run() async throws {
    let spared = options.stopsOnInterrupt == nil ? await group.earlierMembers() : []
    let submission = Task<Void, any Error> { try await group.submit() }
    for signal in options.signals {
      await group.node.onSignal(signal) { Task { await self.interrupt(signal, submission, sparing: spared) } }
    }
    let submitted = await submission.result
    await yieldToInterrupt()
    try submitted.get()
    try await group.shortfall.check {
      do throws(CommandFailure) { try await follow() } catch {
        var failure = error
        if failure.status == .unreachable { failure.hints.append("resume waiting with \(command("wait"))") }
        throw failure
      }
    }
  }

  /// Never returns after a signal, since `interrupt` ends the program.
  private func yieldToInterrupt() async {
    while isInterrupted.load(ordering: .relaxed) { try? await Task.sleep(for: .seconds(1)) }
  }

  private func command(_ verb: String) -> String {
    "`hero-supervisor job \(verb) \(group.run.context == group.run.prefix ? "" : "--context ")\(shellWord(group.run.context))`"
  }

  /// Waits for jobs that are already submitted.
  func follow() async throws(CommandFailure) {
    defer { console.clearProgress() }
    let start = ContinuousClock.now
    var watch = ContextWatch(group.members.map(\.id), context: group.run.context, on: group.node)
    if group.source == .template { watch.watchClosingJob() }
    var incomplete: Set<String> = []
    // With --flatten, nothing is saved until all are known not to clash.
    var unsaved: [JobGraph.Member] = []
    var waiting = WaitingReason(warningOn: console)
    var (notRunCount, placeholderCount) = (0, 0)
    // The first failed job of each step.
    var failures: [(step: String?, job: JSON)] = []
    while let ends = try await watch.next()?.filter({ !$0.isUnused }) {
      await yieldToInterrupt()
      let results = await results(of: ends)
      let errors =
        printsJSON ? [:] : await shortErrors(of: ends.map { group.members[$0.index].id }.filter { results[$0] != nil })
      for first in stride(from: 0, to: ends.count, by: Self.maximumConcurrent) {
        let part = Array(ends[first...].prefix(Self.maximumConcurrent))
        let outputs = await part.concurrentMap { [group, printsJSON] end in
          let id = group.members[end.index].id
          let isTask = group.members[end.index].template["executor"] == .string(ExecutorName.task.rawValue)
          var output = MemberOutput(id: id, status: end.status, isTask: isTask)
          output.mayHideFailure = group.members[end.index].template["allow_failure"] == .bool(true)
          output.isSkipped = end.isSkipped
          output.isCondition = group.members[end.index].step?.hasSuffix(".if") == true
          if group.isByNode { output.node = group.members[end.index].name }
          await output.fetch(result: results[id], stderr: errors[id], withLogs: !printsJSON, from: group.node)
          return output
        }
        if let outage = outputs.compactMap(\.problem).first(where: { $0.status == .unreachable }) { throw outage }
        for (end, output) in zip(part, outputs) {
          let member = group.members[end.index]
          guard !output.isPlaceholder else {
            placeholderCount += 1
            continue
          }
          if output.isNotRun { notRunCount += 1 }
          if let job = output.failedJob, failures.count < Self.maximumConcurrent,
            !failures.contains(where: { $0.step == member.step })
          {
            failures.append((member.step, job))
          }
          if !report(member, output) { incomplete.insert(member.id) }
          guard member.template["artifacts"]?.elements.isEmpty == false, output.status != "deleted", !end.isSkipped
          else { continue }
          unsaved.append(member)
        }
        if destination?.flatten != true { incomplete.formUnion(await saveArtifacts(of: exchange(&unsaved, with: []))) }
      }
      let reason = await waiting.check(watch.queuedJob, on: group.node)
      let state = "\(watch.counts), \(ProgressLine.elapsed(start.duration(to: .now)))"
      console.showProgress(reason.map { "\(state): \($0)" } ?? "\(watch.bar) \(state)")
    }
    if group.source == .template {
      // The closing job ends just after the steps, and the next command may ask about it.
      _ = try? await group.node.call("job.result", ["job_id": .string(group.run.prefix)], timeout: .seconds(10))
    }
    try await destination?.refuseClashes(among: unsaved.map(\.id), on: group.node)
    incomplete.formUnion(await saveArtifacts(of: unsaved))
    let total = counted(group.members.count - watch.unusedCount - placeholderCount, "job")
    if watch.failedCount > 0 {
      var hints: [String] = []
      for failure in failures where hints.isEmpty {
        if let hint = await OtherNodeHint.text(for: failure.job, on: group.node) { hints.append(hint) }
      }
      hints.append("retry them with \(command("retry"))")
      if group.source != .array {
        hints.append(
          "or fix the steps and repeat \(destination == nil ? "`job run`" : "the command") with --resume \(shellWord(group.run.prefix))"
        )
      }
      let rest = notRunCount > 0 ? ", \(notRunCount) not run" : ""
      throw .failed("\(watch.failedCount - notRunCount - placeholderCount) of \(total) failed\(rest)", hints: hints)
    }
    if !incomplete.isEmpty {
      throw .failed("the output or artifacts of \(incomplete.count) of \(total) are incomplete")
    }
  }

  /// Returns the results that one page holds, by id. The others are fetched one by one.
  private func results(of ends: [ContextWatch.End]) async -> [String: JSON] {
    guard ends.count > Self.maximumConcurrent else { return [:] }
    let times = Set(ends.compactMap(\.createdAt)).compactMap { Timestamp(rfc3339: $0) }
    guard let first = times.min(), let last = times.max() else { return [:] }
    let query: JSON = [
      "context_id": .string(group.run.context), "status": "completed", "fields": ["result"], "limit": 1000,
      "created_from": .string("\(first)"),
      "created_before": .string("\(Timestamp(milliseconds: last.milliseconds + 1))"),
    ]
    var results: [String: JSON] = [:]
    for job in (try? await group.node.call("jobs.query", query))?["jobs"]?.elements ?? [] {
      let text = job["result"]?["success"]?.stringValue ?? ""
      // Such a result is only a notice; the output is in the log.
      if MessageText.isResultNotice(text) { continue }
      // Only `job.result` tells whether a secret was masked.
      if MaskCounts.mayApply(to: Array(text.utf8)) { continue }
      results[job[cell: "id"]] = job["result"]
    }
    return results
  }

  /// Returns the standard error of those ended jobs for which one batch of calls holds all of it.
  private func shortErrors(of ids: [String]) async -> [String: [UInt8]] {
    let calls = ids.map { id -> (method: String, params: JSON) in
      ("job.logs", ["job_id": .string(id), "stream": "stderr", "limit": 4096])
    }
    var errors: [String: [UInt8]] = [:]
    for case (let id, .success(let log)) in zip(ids, (try? await group.node.client.batch(calls)) ?? [])
    where log["eof"] == true && log["dropped"] == 0 && log["encoding"] == "utf-8" {
      errors[id] = log["data"]?.stringValue.map { Array($0.utf8) }
    }
    return errors
  }

  /// - Returns: whether all of the member's output was delivered.
  private func report(_ member: JobGraph.Member, _ output: MemberOutput) -> Bool {
    if printsJSON {
      console.clearProgress()
      StandardStreams.out(output.json.text + "\n")
    } else {
      if member.step != nil { console.notice("step \(member.name): \(output.outcome)\n") }
      if output.isSkipped { return true }
      if member.step == nil || !output.isNotRun { output.print(to: console) }
    }
    guard let problem = output.problem else { return true }
    let isAccepted = output.isPartial && options.acceptsPartial
    console.notice(isAccepted ? problem.asWarning : problem.rendered)
    return isAccepted
  }

  /// - Returns: the ids of the members whose artifacts are incomplete.
  private func saveArtifacts(of members: [JobGraph.Member]) async -> [String] {
    let saved = await members.concurrentMap(atOnce: destination?.concurrentJobs ?? 1) {
      await self.saveArtifacts(of: $0)
    }
    return zip(members, saved).filter { !$1 }.map(\.0.id)
  }

  /// - Returns: whether all of the member's artifacts were saved.
  private func saveArtifacts(of member: JobGraph.Member) async -> Bool {
    console.clearProgress()
    let declared = member.template["artifacts"]?.elements.map(\.cell)
    do throws(CommandFailure) {
      try await destination?.save(
        member.id, declared: declared, inside: member.name, from: group.node, console: console)
      return true
    } catch {
      console.notice(error.rendered)
      return false
    }
  }

  /// A second signal exits immediately.
  /// - Parameter spared: the members that an earlier command has created.
  private func interrupt(_ signal: Int32, _ submission: Task<Void, any Error>, sparing spared: Set<String>) async {
    let own = group.members.map(\.id).filter { !spared.contains($0) }
    let hints = ["wait for them with \(command("wait"))", "stop them with \(command("stop"))"]
    if isInterrupted.exchange(true, ordering: .relaxed) || !options.stopsJob(isNew: !own.isEmpty) {
      console.notice(CommandFailure.failed("stopped waiting; the submitted jobs continue", hints: hints).rendered)
      exit(128 + signal)
    }
    console.notice("hero-supervisor: stopping the jobs; Ctrl-C again to stop waiting\n")
    submission.cancel()
    _ = await submission.result
    do throws(CommandFailure) {
      if group.source == .template {
        try await group.node.stopAfterInterrupt(group.run.prefix)
      } else {
        let calls = JobCalls(node: group.node.silent, printsJSON: false, listsJobs: false)
        try await calls.stop(members: own, of: group.run.context)
      }
    } catch {
      console.notice(error.rendered)
    }
    if !spared.isEmpty {
      let message = "an earlier command has created \(counted(spared.count, "job")); those were not stopped"
      console.notice(CommandFailure.failed(message, hints: hints).rendered)
    }
    exit(128 + signal)
  }
}
