import EventLoop
import Gossip
import JSONRPC
import Supervisor

// `jobs.submit` and `jobs.start` take a list and return one outcome per job, in request order.

extension SupervisorAPI {
  static let maximumBulkJobs = 10_000

  var bulkMethods: [String: Method<APICall>] {
    [
      "jobs.submit": Method<APICall>(parameters: ["params"], tooBigHint: "submit fewer jobs in a call") {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try authenticator.admit(
          params, call, fields: ["secret", "jobs", "start", "atomic", "dry_run", "without"])
        let starts = try params.bool("start", default: true)
        let isAtomic = try params.bool("atomic", default: false)
        let isDryRun = try params.bool("dry_run", default: false)
        let deleted = try params.assumedDeletions()
        let elements = try params.elements("jobs", atMost: Self.maximumBulkJobs)
        // The outcome of each element that is not a valid job, by its index.
        var invalid: [Int: JSON] = [:]
        var jobs: [Job] = []
        jobs.reserveCapacity(elements.count)
        // The index and the fields of each of `jobs`.
        var origins: [(index: Int, fields: Params)] = []
        var pacer = Pacer(on: registry.loop)
        var mistakes = JobMistakes(registry)
        for (index, element) in elements.enumerated() {
          await pacer.pace()
          do throws(JSONRPCError) {
            guard case .object(let object) = element else {
              throw params.invalid("jobs[\(index)]", expected: "an object", got: element)
            }
            let fields = Params(
              object.withJobDefaults(caller: grant.caller?.rawValue), path: params.field("jobs[\(index)]"))
            let job = submitted(try fields.asJob(defaults: true), by: grant, call)
            try authorize(job, grant)
            try SubmittedFields.refuseUnknown(in: fields)
            if JobMistakes.mayConcern(job) { try await mistakes.refuse(job, at: fields.path) }
            jobs.append(job)
            origins.append((index, fields))
          } catch {
            invalid[index] = ["id": element["id"] ?? .null, "error": error.json]
          }
        }
        let refusals = await checkUploads(of: jobs)
        for (place, (index, fields)) in origins.enumerated() {
          await pacer.pace()
          if let error = refusals[place] {
            invalid[index] = ["id": elements[index]["id"] ?? .null, "error": error.json]
          } else {
            reportIgnoredFields(ofJob: fields, call)
          }
        }
        if !refusals.isEmpty { jobs = jobs.indices.filter { refusals[$0] == nil }.map { jobs[$0] } }
        if invalid.values.contains(where: { $0["error"]?["code"] == .int(Int64(ErrorCode.unauthorized)) }) {
          audit?.refusedInPart("jobs.submit", params, call, authenticator)
        }
        try authenticator.countCall(creating: jobs)
        jobs = try await adoptingDefaults(jobs, isDryRun: isDryRun)
        let (accepted, areAllValid) = (jobs, jobs.count == elements.count)
        let errors: [SupervisorError?] = await submitting(by: grant, call) {
          if isDryRun { return await registry.submissions.rehearse(accepted, without: deleted) }
          if !isAtomic { return await registry.submissions.submit(accepted, starts: starts) }
          guard areAllValid else { return accepted.map { _ in SupervisorError.refusedWithOthers } }
          return await registry.submissions.submitTogether(accepted, starts: starts)
        }
        // Write the outcomes one by one, since serializing and freeing a tree of all would hold up the loop.
        var outcomes = zip(jobs, errors).makeIterator()
        bytes.append(UInt8(ascii: "["))
        for index in elements.indices {
          await registry.submissions.yieldBetweenBatches(at: index)
          if index > 0 { bytes.append(UInt8(ascii: ",")) }
          if let outcome = invalid[index] {
            outcome.write(into: &bytes)
          } else {
            let (job, error) = outcomes.next()!
            JSON.outcome(job.id, error.map { JSONRPCError($0) }).write(into: &bytes)
          }
        }
        bytes.append(UInt8(ascii: "]"))
      },
      "jobs.start": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "ids"])
        let ids = try params.bulkIDs("ids")
        let errors = await start(ids, grant)
        if errors.contains(where: { $0?.code == ErrorCode.unauthorized }) {
          audit?.refusedInPart("jobs.start", params, call, authenticator)
        }
        return .array(zip(ids, errors).map { .outcome($0, $1) })
      },
      "jobs.stop": changeMethod(.stop),
      "jobs.retry": changeMethod(.retry),
      "jobs.delete": changeMethod(.delete),
    ]
  }

  /// Starts the jobs that the key may start.
  /// - Returns: one entry per job: its error, or `nil` on success.
  private func start(_ ids: [JobID], _ grant: Grant) async -> [JSONRPCError?] {
    var errors = [JSONRPCError?](repeating: nil, count: ids.count)
    if grant.caller != nil {
      // The key is bound to one `caller_id`, so check that each job has it. A check loads the job with its payload, so
      // only some run at a time.
      errors = await ids.concurrentMap(atOnce: 64) { id -> JSONRPCError? in
        do throws(JSONRPCError) { try await requireCaller(of: id, grant) } catch { return error }
        return nil
      }
    }
    let allowed = ids.indices.filter { errors[$0] == nil }
    let failures = await attributed(to: grant) { await registry.jobs.start(allowed.map { ids[$0] }, of: grant.jobs) }
    for (index, failure) in zip(allowed, failures) { errors[index] = failure.map { JSONRPCError($0) } }
    return errors
  }
}

extension Params {
  func elements(_ name: String, atMost maximum: Int) throws(JSONRPCError) -> [JSON] {
    let value = try required(name, "an array")
    guard case .array(let elements) = value, elements.count <= maximum else {
      throw invalid(name, expected: "an array of at most \(maximum)", got: value)
    }
    return elements
  }
}

extension JSON {
  /// Encodes the outcome of one job in a bulk call.
  static func outcome(_ id: JobID, _ error: JSONRPCError?) -> JSON {
    guard let error else { return ["id": .string(id.rawValue)] }
    return ["id": .string(id.rawValue), "error": error.json]
  }
}

extension Params {
  /// Parses `without`: the jobs that a dry run takes as deleted.
  func assumedDeletions() throws(JSONRPCError) -> [JobID]? {
    guard optional("without") != nil else { return nil }
    guard try bool("dry_run", default: false) else { throw .invalidField(field("without"), "requires dry_run") }
    return try bulkIDs("without")
  }

  func bulkIDs(_ name: String) throws(JSONRPCError) -> [JobID] {
    var ids: [JobID] = []
    for (index, element) in try elements(name, atMost: SupervisorAPI.maximumBulkJobs).enumerated() {
      guard let id = element.stringValue.flatMap({ try? JobID($0) }) else {
        throw invalid("\(name)[\(index)]", expected: "the id of a job", got: element)
      }
      ids.append(id)
    }
    return ids
  }
}
