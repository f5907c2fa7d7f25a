import ArgumentParser
import ExactText
import Glibc
import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// What a job runs, where, and under which id.
struct JobBasics: ParsableArguments {
  @Option(
    name: .shortAndLong, help: "The runner that executes the job. (default: default)",
    completion: .runnerName)
  var runner: String?

  @Option(help: "The job id. Repeating the command with the same id creates no second job. (default: a random UUID)")
  var id: String?

  @Argument(help: "The script or data for the executor, or a command after --; - reads it from standard input.")
  var payload: String?

  func validate() throws {
    guard let id else { return }
    do throws(InvalidName) { _ = try JobID(id) } catch { throw ValidationError("--id \(error.reason)") }
  }
}

/// The options that make a job; `job run`, `job submit` and `job create` take the same.
///
/// Each command declares the groups itself, because every level of nested groups multiplies the time to parse them.
struct JobFields {
  let basics: JobBasics
  let flags: JobFlags
  let timing: JobTiming
  let files: InputFlags

  var id: String? { basics.id }
  var payload: String? { basics.payload }

  /// Only a pipeline or a template can do without one.
  func requirePayload() throws {
    try flags.check(payload: payload, isRequired: true)
    if payload == "-", files.stdin == "-" { throw ValidationError("the payload and --stdin cannot both be -") }
  }

  /// A given flag that sets a field which a template defines.
  var definingFlag: String? {
    let allowed =
      ["--caller", "--must-exist", "--allow-partial"] + RunOptions.fields.map { "--\($0.replacing("_", with: "-"))" }
    let given = (basics.runner == nil ? [] : ["--runner"]) + flags.givenFlags + timing.givenFlags + files.givenFlags
    return given.first { !allowed.contains($0) }
  }

  /// Builds a single job, resolves its runner and dependencies, and uploads its files.
  func prepare(_ client: ClientOptions) async throws(CommandFailure) -> (job: NewJob, node: NodeConnection) {
    var job = try self.job(id: id ?? Self.randomID())
    let node = try NodeConnection.open(client)
    try await node.completeRunner(of: &job.fields)
    await warn(about: job, on: node)
    try await NamedDependencies(self, on: node).expand(in: &job)
    try await upload(into: &job, on: node)
    try IgnoredInput.refuse(unlessAmong: [flags.file, files.stdin, client.secretFile])
    let run = JobGraph.Run(prefix: job.id, context: flags.context ?? "cli")
    job.fields = JobGraph.job(job.fields).expanded(as: run, over: [:])[0].job
    return (job, node)
  }

  /// Builds the fields for `JobGraph` to expand. The API requires `created_at` and `updated_at`,
  /// although the node sets them itself.
  func job(id: String) throws(CommandFailure) -> NewJob {
    let now = JSON.string("\(Timestamp.now)")
    let own: JSONObject = ["payload": "", "created_at": now, "updated_at": now]
    var job = NewJob(id: id, fields: own.withJobDefaults(caller: "cli:\(Self.userName())"))
    job.fields["runner"] = basics.runner.map { .string($0) }
    try timing.add(to: &job)
    try files.add(to: &job.fields)
    try flags.apply(to: &job.fields, payload: payload)
    return job
  }

  /// Warns about the settings of a job that has its runner.
  /// - Parameter sendsItems: whether each job gets the file that `HERO_ITEM` names.
  func warn(about job: NewJob, sendsItems: Bool = false, on node: NodeConnection) async {
    let inputs = files.paths + (sendsItems ? ["$HERO_ITEM"] : [])
    StandardStreams.warn(await node.settingWarnings { $0.about(job: job.fields, inputs: inputs) })
    await flags.retry.warnIfReplacing(.none, of: "", job: job.fields, on: node)
  }

  /// 122 random bits as a UUID of version 4 (RFC 9562).
  static func randomID() -> String {
    var bytes = [UInt8].random(count: 16)
    bytes[6] = 0x40 | (bytes[6] & 0x0F)
    bytes[8] = 0x80 | (bytes[8] & 0x3F)
    return [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { bytes[$0].hexadecimal }.joined(separator: "-")
  }

  static func userName() -> String {
    guard let entry = getpwuid(geteuid()), let name = entry.pointee.pw_name else { return "\(geteuid())" }
    return String(cString: name)
  }
}
