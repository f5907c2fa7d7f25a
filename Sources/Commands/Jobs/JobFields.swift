import ArgumentParser
import Configuration
import ExactText
import Glibc
import JSONRPC
import Supervisor
import Terminal

/// The options that make a job; `job run` and `job create` take the same.
struct JobFields: ParsableArguments {
  @Option(
    name: .shortAndLong, help: "The runner that executes the job. (default: default)",
    completion: .runnerName)
  var runner: String?

  @Option(help: "The job id. Repeating the command with the same id creates no second job. (default: a random UUID)")
  var id: String?

  @OptionGroup(title: "Job options") var flags: JobFlags
  @OptionGroup(title: "Delays and dependencies") var timing: JobTiming
  @OptionGroup(title: "Input files") var files: InputFlags

  @Argument(help: "The script or data for the executor; - reads it from standard input.")
  var payload: String?

  /// Only a pipeline can do without one.
  func requirePayload() throws { try flags.check(payload: payload, isRequired: true) }

  func validate() throws {
    if payload == "-", files.stdin == "-" { throw ValidationError("the payload and --stdin cannot both be -") }
    if let id {
      do throws(InvalidName) { _ = try JobID(id) } catch { throw ValidationError("--id \(error.reason)") }
    }
  }

  /// Builds the `job` parameter of `jobs.create` and `job.run`. The API requires `created_at` and `updated_at`,
  /// although the node sets them itself.
  func job() throws(CommandFailure) -> NewJob {
    let id = self.id ?? Self.randomID()
    let now = JSON.string("\(Timestamp.now)")
    let own: JSONObject = ["id": .string(id), "context_id": "cli", "payload": "", "created_at": now, "updated_at": now]
    var job = NewJob(id: id, fields: own.withJobDefaults(caller: "cli:\(Self.userName())"))
    job.fields["runner"] = runner.map { .string($0) }
    try timing.add(to: &job)
    try files.add(to: &job.fields)
    try flags.apply(to: &job.fields, payload: payload, sendsInput: files.stdin != nil)
    return job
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
