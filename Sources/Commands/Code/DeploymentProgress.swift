import JSONRPC
import Supervisor
import Terminal

/// Follows the deployments that `config.apply` has begun, until their code is ready for services.
struct DeploymentProgress {
  /// The code cannot be used. Any other error leaves the deployment for the next `apply` to continue.
  struct Failure: Error {
    let reason: String
    var hints: [String] = []
  }

  private let deployments: [JSON]
  private let node: NodeConnection
  /// The jobs of `before_update` that may have run.
  private(set) var migrations: [String] = []

  /// How long a node may take beyond the timeout of its command, to unpack the files or to be declared down.
  private static let allowance = Duration.seconds(120)

  init(_ result: JSON, at node: NodeConnection) {
    (deployments, self.node) = (result["deployments"]?.elements ?? [], node)
  }

  var isEmpty: Bool { deployments.isEmpty }

  /// The parameter `deployments` of `config.apply`.
  var tokens: JSON { .object(JSONObject(members: deployments.map { ($0[cell: "runner"], $0["token"] ?? .null) })) }

  var summaries: [String] { deployments.map { "runner \($0[cell: "runner"]) runs release \($0[cell: "release"])" } }

  /// All runners prepare before the first migration, which could not be undone.
  mutating func complete(_ uploads: CodeUploads) async throws {
    for deployment in deployments { try await follow(deployment, "prepare", uploads) { $0["step"] != "uploading" } }
    for deployment in deployments { try await follow(deployment, "prepare", uploads) { $0["prepared"] == true } }
    for deployment in deployments { try await follow(deployment, "migrate", uploads) { $0["step"] == "updating" } }
  }

  func abandon() async throws(CommandFailure) {
    for deployment in deployments { _ = try await call(deployment, "abandon") }
  }

  private func call(_ deployment: JSON, _ action: String) async throws(CommandFailure) -> JSON {
    try await node.poll(
      "runner.deploy",
      ["name": deployment["runner"] ?? .null, "token": deployment["token"] ?? .null, "action": .string(action)])
  }

  private mutating func follow(
    _ deployment: JSON, _ action: String, _ uploads: CodeUploads, until isDone: (JSON) -> Bool
  )
    async throws
  {
    let runner = deployment[cell: "runner"]
    var (shown, changedAt, uploadCount) = ("", ContinuousClock.now, 0)
    while true {
      let status = try await call(deployment, action)
      if let job = status["job"]?.stringValue, status["waiting"] == nil, !migrations.contains(job) {
        migrations.append(job)
      }
      if let error = status["error"]?.stringValue { throw await failure(error, of: runner, status) }
      if isDone(status), shown.isEmpty || status["step"] != "preparing" { return }
      if status["step"] == "uploading" {
        uploadCount += 1
        try await upload(uploads, for: runner, isLast: uploadCount >= 5)
        continue
      }
      let line = Self.describe(status)
      if line != shown {
        StandardStreams.error("\(runner): \(line)\n")
        (shown, changedAt) = (line, .now)
      }
      if isDone(status) { return }
      if changedAt.duration(to: .now) > .seconds(status["timeout"]?.doubleValue ?? 0) + Self.allowance {
        throw Failure(reason: "the deployment of runner \(runner) has made no progress within code.timeout: \(line)")
      }
      try await Task.sleep(for: .milliseconds(250))
    }
  }

  /// The files may be lost with the runner's owner, and are then sent again.
  private func upload(_ uploads: CodeUploads, for runner: String, isLast: Bool) async throws {
    do throws(CommandFailure) { try await uploads.upload(for: runner, to: node) } catch {
      if NodeConnection.isTemporary(error), !isLast { return }
      throw Failure(reason: error.message, hints: error.hints)
    }
    if isLast { throw Failure(reason: "the uploaded code of runner \(runner) keeps getting lost") }
  }

  private static func describe(_ status: JSON) -> String {
    guard status["step"] == "preparing" else {
      let job = "before_update (job \(status[cell: "job"]))"
      return status["waiting"].map { "\(job) waits: \($0.cell)" } ?? "running \(job)"
    }
    let nodes = (status["nodes"]?.elements ?? []).filter { $0["state"] != "ineligible" }
    let groups = [
      ("ready", "ready on"), ("preparing", "preparing on"), ("waiting", "waiting for"), ("absent", "left for later:"),
    ].compactMap { state, words -> String? in
      let names = nodes.filter { $0[cell: "state"] == state }.map { $0[cell: "node"] }
      return names.isEmpty ? nil : "\(words) \(listing(names, atMost: 10))"
    }
    return "release \(status[cell: "release"]) is \(groups.joined(separator: "; "))"
  }

  private func failure(_ error: String, of runner: String, _ status: JSON) async -> Failure {
    var failure = Failure(reason: "cannot deploy runner \(runner): \(error)")
    guard status["step"] == "migrating", let id = status["job"]?.stringValue,
      let job = try? await node.silent.details(ofJob: id), job["started_at"]?.isNull == false
    else { return failure }
    let output = await JobShow.lastOutput(of: job, on: node)
    failure = Failure(reason: ([failure.reason] + output).joined(separator: "\n"))
    failure.hints = ["`hero-supervisor job logs \(id)` shows its whole output"]
    return failure
  }
}
