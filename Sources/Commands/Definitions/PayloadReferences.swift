import JSONRPC
import Terminal

/// Replaces each `file` of a file for `apply` by a `payload` with its text. A node never reads the path.
struct PayloadReferences {
  let report: FileReport
  /// What paths are relative to.
  let directory: String

  /// Returns a service, a schedule or a template with its scripts, also those of its job or steps.
  func resolved(_ entry: JSONObject, at path: String) -> JSONObject {
    var entry = withPayload(entry, at: path)
    if let job = entry["job"]?.objectValue { entry["job"] = .object(withPayload(job, at: "\(path).job")) }
    if let steps = entry["steps"]?.objectValue {
      let members = steps.members.map {
        ($0.key, JSON.object(withPayload($0.value.objectValue ?? [:], at: "\(path).steps.\($0.key)")))
      }
      entry["steps"] = .object(JSONObject(members: members))
    }
    return entry
  }

  /// After an error, the job gets a stand-in, so that its other fields can be checked.
  func withPayload(_ job: JSONObject, at path: String) -> JSONObject {
    guard let reference = job["file"] else { return job }
    var resolved = JSONObject(members: job.members.filter { $0.key != "file" })
    do throws(CommandFailure) {
      guard job["payload"] == nil else { throw .usage("conflicts with payload or command; keep one of them") }
      resolved["payload"] = "x"
      guard let file = reference.stringValue, !file.isEmpty, !file.utf8.contains(0) else {
        throw .usage("expected the path of one file")
      }
      let executor = job["executor"]?.stringValue ?? "shell"
      resolved["payload"] = .string(
        try PayloadFile.read(file.hasPrefix("/") ? file : "\(directory)/\(file)", executor: executor))
      report.note("\(path).payload", at: report.place(of: "\(path).file"))
    } catch {
      report.add("\(path).file", error)
    }
    return resolved
  }
}
