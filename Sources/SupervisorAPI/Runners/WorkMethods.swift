import EventLoop
import ExactText
import JSONRPC
import Supervisor
import TLS

// Methods for remote workers, which fetch a runner's jobs, renew their leases, and report the results.

extension SupervisorAPI {
  /// The most leases that one `work.renew` call may name.
  private static let maximumLeases = 1000

  var workMethods: [String: Method<APICall>] {
    [
      "work.fetch": Method<APICall>(parameters: ["params"], tooBigHint: "fetch fewer jobs") {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try authenticator.admit(
          params, call,
          fields: ["secret", "runner", "worker", "executors", "features", "max", "wait_seconds"])
        let wanted = try params.workRequest()
        try grant.require(wanted.runner)
        let request = try admitted(wanted, from: grant.worker)
        // A fetch that the runner will refuse does not make a worker service ready.
        if let worker = grant.worker, acceptsWorkers(request.runner) { worker.noteCall() }
        let jobs = try await mapErrors { () async throws(SupervisorError) in
          try await registry.leases.fetch(request, until: call.hangUp)
        }
        // The key may have been revoked or have expired during the long poll. If so, return the jobs to their queue.
        do throws(JSONRPCError) { try authenticator.recheck(params, call) } catch {
          await giveBack(jobs)
          throw error
        }
        await deliver(jobs, to: grant.worker, into: &bytes)
      },
      "work.renew": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "leases"])
        let expected = "an array of at most \(Self.maximumLeases) leases"
        guard case .array(let elements) = try params.required("leases", expected), elements.count <= Self.maximumLeases
        else { throw params.invalid("leases", expected: expected) }
        let leases = try elements.indices.map { index throws(JSONRPCError) in
          try Self.lease(elements[index], params.field("leases[\(index)]"), grant)
        }
        // A restart in place forgets the leases, and so does a report that has failed.
        grant.worker?.hold(leases)
        let states = try await renew(leases)
        for (lease, state) in zip(leases, states) where state == .lost { grant.worker?.release(lease) }
        return .array(zip(elements, states).map { ["lease": $0, "state": .string($1.rawValue)] })
      },
      "work.output": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(
          params, call,
          fields: ["secret", "lease", "number", "encoding", "stdout", "stderr", "stdout_dropped", "stderr_dropped"])
        let lease = try Self.lease(try params.required("lease", "a lease"), params.field("lease"), grant)
        let piece = try params.outputPiece()
        let isKept = try await mapErrors { () async throws(SupervisorError) in
          try await registry.leases.keep(piece, of: lease, isService: grant.worker != nil)
        }
        return .bool(isKept)
      },
      "work.finish": Method<APICall>(parameters: ["params"], tooBigHint: "fetch fewer jobs") {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try authenticator.admit(
          params, call,
          fields: [
            "secret", "lease", "success", "error", "exit_status", "cause", "next", "cpu_seconds", "peak_memory_bytes",
            "masked", "not_started", "retry", "retry_after_seconds", "decline_seconds", "output_times", "output",
            "leftovers",
          ])
        let lease = try Self.lease(try params.required("lease", "a lease"), params.field("lease"), grant)
        let (outcome, usage) = (try params.workOutcome(), try params.resourceUsage())
        let output = try params.inlineOutput(atMost: registry.leases.maxInlineOutputBytes)
        let advice = try params.failureAdvice()
        let fault: StartFault? = try params.choice("not_started")
        if fault != nil, outcome.isSuccess || params.optional("next") != nil {
          throw params.invalid("not_started", expected: "to come with error, and without next")
        }
        let wanted = try params.nextRequest()
        if let wanted { try grant.require(wanted.runner) }
        // A refusal must not cost the result. The worker learns of it from its next fetch.
        let request = wanted.flatMap { try? admitted($0, from: grant.worker) }
        let report = AttemptReport(outcome, usage: usage, output: output, advice: advice, fault: fault)
        let jobs = try await end(lease, with: report, of: grant.worker, fetching: request)
        guard wanted != nil else { return JSON.null.write(into: &bytes) }
        await deliver(jobs, to: grant.worker, into: &bytes)
      },
      "work.release": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "lease", "started", "fenced"])
        let hasStarted = try params.bool("started", default: false)
        let isFenced = try params.bool("fenced", default: false)
        if isFenced, hasStarted { throw params.invalid("fenced", expected: "to come without started") }
        let lease = try Self.lease(try params.required("lease", "a lease"), params.field("lease"), grant)
        let report = hasStarted ? .workerStopped : AttemptReport(isFenced ? .fenced : .released)
        _ = try await end(lease, with: report, of: grant.worker)
        return .null
      },
    ]
  }

  private func end(
    _ lease: WorkLease, with report: AttemptReport, of worker: WorkerActivity?, fetching request: WorkRequest? = nil
  ) async throws(JSONRPCError) -> [LeasedJob] {
    // If the worker dies now, the node's report must not overtake this one.
    worker?.release(lease)
    return try await mapErrors { () async throws(SupervisorError) in
      try await registry.leases.end(lease, with: report, fetching: request, isService: worker != nil)
    }
  }

  /// Returns jobs to their queue in one commit. If that fails, their leases expire.
  private func giveBack(_ jobs: [LeasedJob]) async {
    _ = await jobs.concurrentMap(on: registry.loop) { try? await registry.leases.giveBack($0.lease) }
  }

  /// Encodes leased jobs for their worker, and requeues those that the response has no room for. A job fails if its
  /// secrets are unavailable or no response could hold it.
  private func deliver(_ jobs: [LeasedJob], to worker: WorkerActivity?, into bytes: inout [UInt8]) async {
    guard worker?.hold(jobs.map(\.lease)) != false else {
      await giveBack(jobs)
      return JSON.array([]).write(into: &bytes)
    }
    // The rest is for the envelope, and for the reports of the same batch.
    let capacity = maximumResponseBytes - min(1024, maximumResponseBytes / 8)
    bytes.append(UInt8(ascii: "["))
    let start = bytes.count
    // If a call to the registry fails here, the lease expires.
    for (index, job) in jobs.enumerated() {
      if isTooNew(job.record.job, for: worker) {
        worker?.release(job.lease)
        let report = AttemptReport.declined(
          "it has an older release than the task's submitter", patience: .seconds(86_400))
        _ = try? await registry.leases.end(job.lease, with: report)
        continue
      }
      let item: JSON
      do throws(SecretUnavailable) { item = try encode(job, as: withVariables(job.record, for: worker)) } catch {
        _ = try? await registry.leases.end(job.lease, with: .notStarted(error.reason, error.fault))
        continue
      }
      let previousEnd = bytes.count
      if previousEnd > start { bytes.append(UInt8(ascii: ",")) }
      let itemStart = bytes.count
      item.write(into: &bytes)
      if bytes.count - start <= capacity { continue }
      let size = bytes.count - itemStart
      bytes.removeSubrange(previousEnd...)
      guard size > capacity else {
        await giveBack(Array(jobs[index...]))
        break
      }
      let limit = "api.max_response_bytes (\(maximumResponseBytes))"
      let reason = "cannot send the job to a worker: \(size) bytes do not fit \(limit)"
      _ = try? await registry.leases.end(job.lease, with: .notStarted(reason, nil))
    }
    bytes.append(UInt8(ascii: "]"))
  }

  private func encode(_ job: LeasedJob, as record: JobRecord) throws(SecretUnavailable) -> JSON {
    var item: JSONObject = [
      "job": .leased(record), "attempt": .int(Int64(job.record.attempt)), "lease": .string(job.lease.text),
      "lease_seconds": .int(Int64(job.seconds)), "max_output_bytes": .int(Int64(registry.leases.maxOutputBytes)),
      "max_result_bytes": .int(Int64(maximumResponseBytes)),
      "max_inline_output_bytes": .int(Int64(registry.leases.maxInlineOutputBytes)),
    ]
    if let last = job.record.job.options?.retry.maxAttempts { item["max_attempts"] = .int(Int64(last)) }
    if record.job.features.contains(.secrets) {
      let values = try secrets.variables(of: record.job)
      item["secrets"] = .object(JSONObject(members: values.map { ($0.key.rawValue, .string($0.value)) }))
    }
    return .object(item)
  }

  static func lease(_ value: JSON, _ field: String, _ grant: Grant) throws(JSONRPCError) -> WorkLease {
    guard let lease = value.stringValue.flatMap(WorkLease.init(text:)) else {
      throw .invalidParams(field: field, expected: "a lease returned by work.fetch", got: value)
    }
    try grant.require(lease.runner)
    grant.worker?.noteCall()
    return lease
  }

  /// Renews the leases concurrently. Fails if any lease's node is unreachable, since its state is then unknown.
  private func renew(_ leases: [WorkLease]) async throws(JSONRPCError) -> [RenewalState] {
    let answers = await leases.concurrentMap { lease in
      await Result.of { () async throws(SupervisorError) in try await registry.leases.renew(lease) }
    }
    return try answers.map { answer throws(JSONRPCError) in try answer.mapError { JSONRPCError($0) }.get() }
  }
}

extension JSON {
  /// The contract's `Job`, with its attachments.
  fileprivate static func leased(_ record: JobRecord) -> JSON {
    let plain = job(record)
    let waitFor = record.job.options?.waitFor
    guard !record.job.features.isEmpty || waitFor != nil || record.job.hasDefaults, var object = plain.objectValue
    else { return plain }
    let rules = record.job.rules
    if record.job.hasDefaults { object["rules"] = .string(rules.text) }
    // A worker of the previous release ignores `rules`.
    if rules.isStrict || rules.errexit && !record.job.payload.utf8.starts(with: "#!".utf8) { object["strict"] = true }
    if let waitFor { object["wait_for"] = .string(waitFor.rawValue) }
    if let directory = record.job.options?.directory { object["directory"] = .string(directory) }
    return .object(JSONObject(members: object.members + record.job.attachments.members))
  }
}

extension Params {
  fileprivate func workRequest() throws(JSONRPCError) -> WorkRequest {
    var request = WorkRequest(runner: try name("runner"), worker: try name("worker"))
    request.executors = try executorNames()
    request.features = JobFeatures(
      names: try list("features", expected: "an array of strings") { $0.stringValue } ?? [])
    request.limit = Int(try int("max", in: 1...100, default: 1))
    request.waitMilliseconds = 1000 * Int(try int("wait_seconds", in: 0...60, default: 0))
    return request
  }

  /// The fetch that comes with `work.finish`.
  fileprivate func nextRequest() throws(JSONRPCError) -> WorkRequest? {
    guard optional("next") != nil else { return nil }
    let next = try params("next")
    try next.refuseOthers(than: ["runner", "worker", "executors", "features", "max"])
    return try next.workRequest()
  }

  fileprivate func outputPiece() throws(JSONRPCError) -> OutputPiece {
    let encoding = try optionalString("encoding") ?? "utf-8"
    let isBase64 = encoding.isExactly("base64")
    guard isBase64 || encoding.isExactly("utf-8") else {
      throw invalid("encoding", expected: "\"utf-8\" or \"base64\"")
    }
    func bytes(_ name: String) throws(JSONRPCError) -> [UInt8] {
      let text = try optionalString(name) ?? ""
      guard isBase64 else { return Array(text.utf8) }
      guard let bytes = Base64.decode(text) else { throw invalid(name, expected: "base64 (RFC 4648, section 4)") }
      return bytes
    }
    var output = JobOutput(stdout: try bytes("stdout"), stderr: try bytes("stderr"))
    output.stdoutDropped = Int(try int("stdout_dropped", in: 0...(1 << 40), default: 0))
    output.stderrDropped = Int(try int("stderr_dropped", in: 0...(1 << 40), default: 0))
    // The bytes in this piece follow the dropped ones.
    if output.stdoutDropped > 0 { output.stdoutTailBytes = output.stdout.count }
    if output.stderrDropped > 0 { output.stderrTailBytes = output.stderr.count }
    return OutputPiece(
      number: try optionalInt("number", in: 0...OutputPiece.tailNumber) ?? OutputPiece.unnumbered, output: output)
  }

  fileprivate func inlineOutput(atMost limit: Int) throws(JSONRPCError) -> JobOutput? {
    guard optional("output") != nil else { return nil }
    guard optional("success") != nil else { throw invalid("output", expected: "to come with success") }
    let fields = try params("output")
    try fields.refuseOthers(than: ["stdout", "stderr", "encoding"])
    let output = try fields.outputPiece().output
    guard output.stdout.count + output.stderr.count <= limit else {
      throw invalid("output", expected: "at most \(limit) bytes; send more with work.output")
    }
    return output
  }

  fileprivate func resourceUsage() throws(JSONRPCError) -> ResourceUsage? {
    var microseconds: Int?
    if let value = optional("cpu_seconds") {
      guard let seconds = value.doubleValue, (0...1e12).contains(seconds) else {
        throw invalid("cpu_seconds", expected: "a number of seconds from 0 to 1e12")
      }
      microseconds = Int((seconds * 1e6).rounded())
    }
    return ResourceUsage(
      cpuMicroseconds: microseconds, peakMemoryBytes: try optionalInt("peak_memory_bytes", in: 0...(1 << 53)),
      masked: try maskCounts(), times: try outputTimes(), leftovers: try leftovers())
  }

  private func leftovers() throws(JSONRPCError) -> LeftoverProcesses? {
    guard optional("leftovers") != nil else { return nil }
    guard optional("success") != nil else { throw invalid("leftovers", expected: "to come with success") }
    let fields = try params("leftovers")
    try fields.refuseOthers(than: ["count", "names"])
    let names = try fields.list("names", expected: "an array of strings") { $0.stringValue } ?? []
    return LeftoverProcesses(count: Int(try fields.int("count", in: 1...(1 << 30), default: 1)), names: names)
  }

  private func outputTimes() throws(JSONRPCError) -> OutputTimes? {
    guard let value = optional("output_times") else { return nil }
    // One more than fits is enough to be refused.
    let rows = value.arrayValue?.prefix(OutputTimes.maximumMarks + 1).map { row -> [Int] in
      (row.arrayValue ?? []).prefix(4).map { Int($0.intValue ?? -1) }
    }
    guard let rows, let times = OutputTimes(rows) else {
      let shape = "[milliseconds, stdout offset, stderr offset]"
      throw invalid("output_times", expected: "at most \(OutputTimes.maximumMarks) arrays \(shape) that never decrease")
    }
    return times
  }

  private func maskCounts() throws(JSONRPCError) -> MaskCounts? {
    guard optional("masked") != nil else { return nil }
    let counts = try params("masked")
    try counts.refuseOthers(than: ["stdout", "stderr", "result"])
    func count(_ name: String) throws(JSONRPCError) -> Int { Int(try counts.int(name, in: 0...(1 << 40), default: 0)) }
    return MaskCounts(stdout: try count("stdout"), stderr: try count("stderr"), result: try count("result"))
  }

  fileprivate func failureAdvice() throws(JSONRPCError) -> FailureAdvice? {
    let names = ["retry", "retry_after_seconds", "decline_seconds"]
    guard let name = names.first(where: { optional($0) != nil }) else { return nil }
    for other in names + ["success", "next", "not_started"] where other != name && optional(other) != nil {
      throw invalid(name, expected: "to come with error, and without \(other)")
    }
    if name == "retry" { return try bool(name, default: false) ? .retry(after: nil) : .neverRetry }
    guard let seconds = optional(name)?.doubleValue, (0...Backoff.longest).contains(seconds) else {
      throw invalid(name, expected: "a number of seconds from 0 to \(Int(Backoff.longest))")
    }
    return name == "decline_seconds" ? .decline(patience: .seconds(seconds)) : .retry(after: .seconds(seconds))
  }

  fileprivate func workOutcome() throws(JSONRPCError) -> WorkOutcome {
    var outcome: WorkOutcome
    switch (try optionalString("success"), try optionalString("error")) {
    case (let text?, nil): outcome = WorkOutcome(.success(text))
    case (nil, let text?): outcome = WorkOutcome(.error(text))
    default: throw invalid("success", expected: "either success or error, a string")
    }
    if optional("exit_status") != nil {
      outcome.exitStatus = try int("exit_status", in: 0...255, default: 0)
    }
    outcome.cause = try choice("cause", expected: #""timeout" or "signal""#)
    return outcome
  }
}
