import ArgumentParser
import Configuration
import ExactText
import Glibc
import JSONRPC
import Supervisor
import Terminal

/// The options that make a job; `job run` and `job create` take the same.
struct JobFields: ParsableArguments {
  @Option(name: .shortAndLong, help: "The runner that executes the job.", completion: .runnerName)
  var runner: String

  @Option(
    name: .shortAndLong, help: "How the payload is run: shell, python, echo, or a configured executor.",
    completion: .executorName)
  var executor = "shell"

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "The job's time limit, in seconds or as 5m, 1h30m; 0 is the runner's default. (default: 0)",
      valueName: "time"))
  var timeout: String?

  @Option(help: ArgumentHelp("A variable of its environment; may be repeated.", valueName: "name=value"))
  var env: [String] = []

  @Option(help: "Its id; creating the same job again is harmless. (default: a random one)")
  var id: String?

  @Option(help: "The job's caller_id. (default: cli:USER)")
  var callerID: String?

  @Option(help: "The job's context_id. (default: cli)")
  var contextID: String?

  @Option(help: ArgumentHelp("Read the payload from a file.", valueName: "file"), completion: .file())
  var file: String?

  @OptionGroup(title: "When and how often") var timing: JobTiming

  @Argument(help: "What to run; - reads it from standard input.")
  var payload: String?

  func validate() throws {
    if payload != nil && file != nil { throw ValidationError("give the payload as an argument or by --file, not both") }
    if payload == nil && file == nil {
      throw ValidationError("give a payload: as an argument, - for standard input, or --file FILE")
    }
    if let timeout, TimeSpan(argument: timeout) == nil {
      throw ValidationError("--timeout: expected \(TimeSpan.expectation), got \(quoted(timeout))")
    }
    for variable in env where variable.firstIndex(of: "=").map({ $0 == variable.startIndex }) ?? true {
      throw ValidationError("--env takes NAME=VALUE, got \(quoted(variable))")
    }
    if let id {
      do throws(InvalidName) { _ = try JobID(id) } catch { throw ValidationError("--id \(error.reason)") }
    }
  }

  /// Builds the `job` parameter of `jobs.create` and `job.run`. The API requires `created_at` and `updated_at`,
  /// although the node sets them itself.
  func job() throws(CommandFailure) -> (id: String, json: JSON) {
    let id = self.id ?? Self.randomID()
    var variables: [(String, JSON)] = []
    for variable in env {
      let parts = variable.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      variables.removeAll { $0.0 == parts[0] }
      variables.append((String(parts[0]), .string(String(parts[1]))))
    }
    let now = JSON.string("\(Timestamp.now)")
    let timeout = self.timeout.flatMap(TimeSpan.init(argument:))?.seconds ?? 0
    var job: JSONObject =
      [
        "id": .string(id), "caller_id": .string(callerID ?? "cli:\(Self.userName())"),
        "context_id": .string(contextID ?? "cli"), "payload": .string(try payloadText()), "runner": .string(runner),
        "executor": .string(executor), "timeout": Int64(exactly: timeout).map { .int($0) } ?? .double(timeout),
        "env_vars": .object(JSONObject(members: variables)), "created_at": now, "updated_at": now,
      ]
    timing.add(to: &job)
    return (id, .object(job))
  }

  private func payloadText() throws(CommandFailure) -> String {
    if let payload, payload != "-" { return payload }
    let name = file ?? "standard input"
    let bytes: [UInt8]
    do throws(FileBytes.Failure) {
      if let file {
        bytes = try FileBytes.read(file).bytes
      } else {
        bytes = try FileBytes.readAll(STDIN_FILENO, named: name)
      }
    } catch {
      throw .usage("cannot read the payload from \(name): \(error.reason)")
    }
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw .usage("the payload in \(name) is not UTF-8 text", hints: ["encode it, for instance by base64(1)"])
    }
    return text
  }

  /// 122 random bits as a UUID of version 4 (RFC 9562).
  static func randomID() -> String {
    var bytes = [UInt8].random(count: 16)
    bytes[6] = 0x40 | (bytes[6] & 0x0F)
    bytes[8] = 0x80 | (bytes[8] & 0x3F)
    return [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { bytes[$0].hexadecimal }.joined(separator: "-")
  }

  private static func userName() -> String {
    guard let entry = getpwuid(geteuid()), let name = entry.pointee.pw_name else { return "\(geteuid())" }
    return String(cString: name)
  }
}
