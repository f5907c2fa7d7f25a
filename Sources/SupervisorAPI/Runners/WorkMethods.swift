import EventLoop
import JSONRPC
import Supervisor

// Methods for remote workers, which fetch a runner's jobs, renew their leases, and report the results.

extension SupervisorAPI {
  /// The most leases that one `work.renew` call may name.
  private static let maximumLeases = 1000

  /// The fields of a report, in `work.finish` and `work.exchange`.
  private static let reportFields = [
    "lease", "success", "error", "exit_status", "cause", "cpu_seconds", "peak_memory_bytes", "masked", "not_started",
    "retry", "retry_after_seconds", "decline_seconds", "output_times", "output", "leftovers",
  ]
  private static let finishFields = ["secret", "next"] + reportFields
  private static let listedFields = ["seconds", "released"] + reportFields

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
        let grant = try authenticator.admit(params, call, fields: Self.finishFields)
        let lease = try Self.lease(try params.required("lease", "a lease"), params.field("lease"), grant)
        let report = try params.report(outputBytes: registry.leases.maxInlineOutputBytes)
        let request = try nextRequest(params, grant, takesWindows: false)
        let jobs = try await end(lease, with: report, of: grant.worker, fetching: request)
        guard params.optional("next") != nil else { return JSON.null.write(into: &bytes) }
        await deliver(jobs, to: grant.worker, into: &bytes)
      },
      "work.exchange": Method<APICall>(parameters: ["params"], tooBigHint: "fetch fewer jobs") {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "reports", "next"])
        let (ends, invalid) = try reports(params, grant)
        let request = try nextRequest(params, grant, takesWindows: true)
        // If the worker dies now, the node's reports must not overtake these.
        if let worker = grant.worker { for end in ends { worker.release(end.lease) } }
        let (refused, jobs) = await registry.leases.exchange(ends, fetching: request, isService: grant.worker != nil)
        let refusals: [JSON] =
          invalid + refused.map { ["lease": .string($0.lease.text), "error": JSONRPCError($0.error).json] }
        bytes += #"{"refused":"#.utf8
        JSON.array(refusals).write(into: &bytes)
        bytes += #","jobs":"#.utf8
        await deliver(jobs, to: grant.worker, into: &bytes)
        bytes.append(UInt8(ascii: "}"))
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

  /// Parses the reports of `work.exchange`. One with an invalid field must not cost the others their commit.
  private func reports(_ params: Params, _ grant: Grant) throws(JSONRPCError) -> (ends: [LeaseEnd], invalid: [JSON]) {
    var (ends, invalid): ([LeaseEnd], [JSON]) = ([], [])
    let outputBytes = registry.leases.maxInlineOutputBytes
    for (index, element) in try params.elements("reports", atMost: Self.maximumLeases).enumerated() {
      guard let object = element.objectValue else {
        throw params.invalid("reports[\(index)]", expected: "an object", got: element)
      }
      let fields = Params(object, path: params.field("reports[\(index)]"))
      let text = try fields.required("lease", "a lease")
      let lease = try Self.lease(text, fields.field("lease"), grant)
      do throws(JSONRPCError) {
        try fields.refuseOthers(than: Self.listedFields)
        ends.append(LeaseEnd(lease, try fields.listedReport(outputBytes: outputBytes)))
      } catch {
        invalid.append(["lease": text, "error": error.json])
      }
    }
    return (ends, invalid)
  }

  /// Parses the fetch that comes with reports.
  private func nextRequest(_ params: Params, _ grant: Grant, takesWindows: Bool) throws(JSONRPCError) -> WorkRequest? {
    guard params.optional("next") != nil else { return nil }
    let next = try params.params("next")
    try next.refuseOthers(
      than: ["runner", "worker", "executors", "features", "max"] + (takesWindows ? ["window"] : []))
    var wanted = try next.workRequest(slots: takesWindows ? Self.maximumLeases : 100)
    wanted.window = try next.optionalInt("window", in: 1...LeaseWindow.maximumJobs) ?? 1
    // A response holds no more jobs than one call can report.
    wanted.window = min(wanted.window, Self.maximumLeases / wanted.limit)
    try grant.require(wanted.runner)
    // A refusal must not cost the result. The worker learns of it from its next fetch.
    return try? admitted(wanted, from: grant.worker)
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
    var previous: WorkLease?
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
      let follows = previous?.sharesWindow(with: job.lease) ?? false
      do throws(SecretUnavailable) {
        item = try encode(job, as: withVariables(job.record, for: worker), follows: follows)
      } catch {
        _ = try? await registry.leases.end(job.lease, with: .notStarted(error.reason, error.fault))
        continue
      }
      let previousEnd = bytes.count
      if previousEnd > start { bytes.append(UInt8(ascii: ",")) }
      let itemStart = bytes.count
      item.write(into: &bytes)
      if bytes.count - start <= capacity {
        previous = job.lease
        continue
      }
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

  /// - Parameter follows: whether it shares the slot of the job before it.
  private func encode(_ job: LeasedJob, as record: JobRecord, follows: Bool) throws(SecretUnavailable) -> JSON {
    // Build an array, because `JSONObject` searches for the key on every insertion.
    var members: [(key: String, value: JSON)] = []
    members.reserveCapacity(10)
    members.append(("job", .leased(record)))
    members.append(("attempt", .int(Int64(job.record.attempt))))
    members.append(("lease", .string(job.lease.text)))
    members.append(("lease_seconds", .int(Int64(job.seconds))))
    members.append(("max_output_bytes", .int(Int64(registry.leases.maxOutputBytes))))
    members.append(("max_result_bytes", .int(Int64(maximumResponseBytes))))
    members.append(("max_inline_output_bytes", .int(Int64(registry.leases.maxInlineOutputBytes))))
    if let last = job.record.job.options?.retry.maxAttempts { members.append(("max_attempts", .int(Int64(last)))) }
    if follows { members.append(("follows", true)) }
    if record.job.features.contains(.secrets) {
      let values = try secrets.variables(of: record.job)
      members.append(("secrets", .object(JSONObject(members: values.map { ($0.key.rawValue, .string($0.value)) }))))
    }
    return .object(JSONObject(members: members))
  }

  static func lease(_ value: JSON, _ field: @autoclosure () -> String, _ grant: Grant) throws(JSONRPCError) -> WorkLease
  {
    guard let lease = value.stringValue.flatMap(WorkLease.init(text:)) else {
      throw .invalidParams(field: field(), expected: "a lease returned by work.fetch", got: value)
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
