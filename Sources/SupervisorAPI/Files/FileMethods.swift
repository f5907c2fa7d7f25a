import EventLoop
import JSONRPC
import JobFiles
import Supervisor
import TLS

// Methods that transfer files, one batch of chunks in each call.

extension SupervisorAPI {
  var fileMethods: [String: Method<APICall>] {
    [
      "node.features": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        let limits = registry.files.limits
        return [
          "features": JSON(strings: JobFeatures.all.names + ["resources"]),
          "max_file_bytes": .int(Int64(limits.bytes)),
          "max_files": .int(Int64(limits.count)), "file_metadata": true,
          "retry_timeout": true,
          "job_options": .array(JobField.options.map(\.json)),
        ]
      },
      "files.put": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let target = try await uploadTarget(params, call, fields: ["chunks"])
        let expected = "at most \(Chunk.maximumCount) chunks in base64, of at most \(Chunk.bytes) bytes together"
        // Base64 takes a third more, and padding.
        var room = 2 * Chunk.bytes
        let chunks = try params.list("chunks", count: 1...Chunk.maximumCount, expected: expected) { chunk -> [UInt8]? in
          room -= chunk.stringValue?.utf8.count ?? 0
          return room < 0 ? nil : chunk.stringValue.flatMap(Base64.decode)
        }
        guard let chunks, chunks.reduce(0, { $0 + $1.count }) <= Chunk.bytes else {
          throw params.invalid("chunks", expected: expected)
        }
        try await mapFileErrors { try await target.put(chunks) }
        return .null
      },
      "files.commit": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let target = try await uploadTarget(params, call, fields: ["files", "metadata"])
        let tree = try await SideThreads.requests.run { () throws(JSONRPCError) -> FileTree in
          let files = try params.checking("files") { () throws(FileError) in try entries(params.optional("files")) }
          return try params.checking("metadata") { () throws(FileError) in
            try FileTree(files, metadata: params.optional("metadata"))
          }
        }
        switch try await mapFileErrors({ try await target.commit(tree) }) {
        case .stored(let id): return ["id": .string(id), "missing": []]
        case .missing(let names): return ["id": .null, "missing": JSON(strings: names)]
        }
      },
      "files.get": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        // A chunk, its base64 and the response.
        try call.reserve(4 * Chunk.bytes)
        defer { call.release(4 * Chunk.bytes) }
        return JSON(strings: try await chunks(params, call).map { Base64.encode($0) })
      },
      "job.artifacts": Method(parameters: ["params"], shorthandField: "job_id") {
        (params, call) async throws(JSONRPCError) in
        let job = try await endedJob(params, call, fields: [])
        let tree = try await mapFileErrors { try await registry.files.artifacts(of: job) }
        var listing = tree.fields
        listing["declared"] = JSON(strings: tree.completing(declared: job.attachments.artifacts))
        return .object(listing)
      },
      "work.inputs": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let attempt = try attempt(params, call, fields: [])
        let groups = try await mapFileErrors { try await attempt.inputs() }
        return .array(groups.map(\.json))
      },
    ]
  }

  /// Throws unless the cluster has the uploads of a new job.
  func checkUploads(of job: Job) async throws(JSONRPCError) {
    guard job.features.contains(.files) else { return }
    try await mapFileErrors {
      try registry.requireJoined()
      try await registry.files.checkUploads(of: job)
    }
  }

  /// Checks many jobs concurrently, and returns the errors by index. The members of an array share their checks.
  func checkUploads(of jobs: [Job]) async -> [Int: JSONRPCError] {
    var (groups, places): ([[Int]], [[String?]: Int]) = ([], [:])
    var pacer = Pacer(on: registry.loop)
    for (index, job) in jobs.enumerated() {
      await pacer.pace()
      guard job.features.contains(.files) else { continue }
      let needs = [job.runner.rawValue, job.attachments.stdin, job.attachments.inputs]
      if let place = places[needs] {
        groups[place].append(index)
      } else {
        places[needs] = groups.count
        groups.append([index])
      }
    }
    // With a store for each node, a check may copy files from a peer.
    let atOnce = registry.submissions.checksMembers ? 1 : 256
    let errors = await groups.concurrentMap(atOnce: atOnce, on: registry.loop) { group -> JSONRPCError? in
      do throws(JSONRPCError) { try await checkUploads(of: jobs[group[0]]) } catch { return error }
      return nil
    }
    var refusals: [Int: JSONRPCError] = [:]
    for case (let group, let error?) in zip(groups, errors) { for index in group { refusals[index] = error } }
    return refusals
  }

  func endedJob(_ params: Params, _ call: APICall, fields: [String]) async throws(JSONRPCError) -> JobFileState {
    let grant = try authenticator.admit(params, call)
    try params.refuseOthers(than: ["secret", "job_id"] + fields)
    let id: JobID = try params.name("job_id")
    return try await mapFileErrors { try await registry.files.ended(id, of: grant.jobs) }
  }

  private func entries(_ json: JSON?) throws(FileError) -> [FileEntry] {
    try registry.files.limits.check(bytes: 0, count: json?.arrayValue?.count ?? 0)
    let files = try [FileEntry](json: json)
    try registry.files.limits.check(bytes: files.totalBytes, count: files.count)
    guard files.allSatisfy({ $0.chunks.allSatisfy(Chunk.isName) }) else {
      throw FileError("a chunk is named by its SHA-256 in lowercase hexadecimal")
    }
    return files
  }

  private func chunks(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> [[UInt8]] {
    func wanted() throws(JSONRPCError) -> [String] {
      guard let value = params.optional("chunks"), (1...Chunk.maximumCount).contains(value.arrayValue?.count ?? 0),
        let names = value.strings, names.allSatisfy({ $0.utf8.count <= 128 })
      else {
        throw params.invalid("chunks", expected: "an array of 1 to \(Chunk.maximumCount) names of chunks")
      }
      return names
    }
    guard params.optional("lease") != nil else {
      let (job, names) = (try await endedJob(params, call, fields: ["chunks"]), try wanted())
      return try await mapFileErrors { try await registry.files.artifactChunks(names, of: job) }
    }
    let attempt = try attempt(params, call, fields: ["source", "chunks"])
    let (source, names) = (try params.string("source"), try wanted())
    guard source.utf8.count <= RelativePath.maximumBytes else {
      throw params.invalid("source", expected: "a source returned by work.inputs")
    }
    return try await mapFileErrors { try await attempt.chunks(names, from: source) }
  }

  private func uploadTarget(_ params: Params, _ call: APICall, fields: [String]) async throws(JSONRPCError)
    -> any UploadTarget
  {
    if params.optional("lease") != nil {
      let (lease, grant) = try leaseAndGrant(params, call, fields: fields)
      return registry.leases.artifacts(of: lease, isService: grant.worker != nil)
    }
    let grant = try authenticator.admit(params, call, fields: ["secret", "runner"] + fields)
    let runner: RunnerName = try params.name("runner")
    try grant.require(runner)
    try await mapFileErrors { try registry.requireJoined() }
    return registry.files.uploads(for: runner)
  }

  private func attempt(_ params: Params, _ call: APICall, fields: [String]) throws(JSONRPCError) -> any AttemptFiles {
    let (lease, _) = try leaseAndGrant(params, call, fields: fields)
    return registry.files.attempt(of: lease.job, by: lease)
  }

  private func leaseAndGrant(_ params: Params, _ call: APICall, fields: [String]) throws(JSONRPCError)
    -> (WorkLease, Grant)
  {
    let grant = try authenticator.admit(params, call, fields: ["secret", "lease"] + fields)
    return (try Self.lease(try params.required("lease", "a lease"), params.field("lease"), grant), grant)
  }
}

/// Like `mapErrors`, for calls that may also throw a `FileError`.
func mapFileErrors<Value>(_ body: () async throws -> Value) async throws(JSONRPCError) -> Value {
  do { return try await body() } catch let error as SupervisorError { throw JSONRPCError(error) } catch {
    throw .wrongState("\(error)", data: ["reason": .string("\(error)")])
  }
}
