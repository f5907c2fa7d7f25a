import JSONRPC
import Terminal

/// Replaces each `file` of a file for `apply` by a `payload` with its text. A node never reads the path.
struct PayloadReferences {
  let file: DefinitionFile
  /// What paths are relative to.
  let directory: String

  /// The mappings that have a payload. `*` is every element or member.
  private static let places = [
    ["schedules", "*", "job"], ["services", "*"], ["templates", "*", "job"], ["templates", "*", "steps", "*"],
  ]

  func resolved() throws(CommandFailure) -> JSONObject {
    var fields = file.fields
    for place in Self.places {
      guard let list = fields[place[0]] else { continue }
      fields[place[0]] = try resolve(list, at: place[0], below: place.dropFirst())
    }
    return fields
  }

  /// Leaves a value of the wrong shape for the node to refuse.
  private func resolve(_ value: JSON, at path: String, below place: ArraySlice<String>) throws(CommandFailure) -> JSON {
    if place.first == "*", var elements = value.arrayValue {
      for index in elements.indices {
        elements[index] = try resolve(elements[index], at: "\(path)[\(index)]", below: place.dropFirst())
      }
      return .array(elements)
    }
    guard var object = value.objectValue else { return value }
    guard let next = place.first else { return .object(try withPayload(object, at: "\(path).file")) }
    for (key, member) in object.members where next == "*" || next == key {
      object[key] = try resolve(member, at: "\(path).\(key)", below: place.dropFirst())
    }
    return .object(object)
  }

  private func withPayload(_ job: JSONObject, at field: String) throws(CommandFailure) -> JSONObject {
    guard let reference = job["file"] else { return job }
    guard !job.keys.contains("payload") else { throw file.problem(field, "conflicts with payload; keep one of them") }
    guard let path = reference.stringValue, !path.isEmpty, !path.utf8.contains(0) else {
      throw file.problem(field, "expected the path of one file")
    }
    var resolved = JSONObject(members: job.members.filter { $0.key != "file" })
    do throws(CommandFailure) {
      let executor = job["executor"]?.stringValue ?? "shell"
      resolved["payload"] = .string(
        try PayloadFile.read(path.hasPrefix("/") ? path : "\(directory)/\(path)", executor: executor))
    } catch {
      var failure = file.problem(field, error.message)
      failure.hints = error.hints
      throw failure
    }
    return resolved
  }
}
