import ExactText
import JSONRPC
import JobFiles
import Supervisor

// Parses a job's arguments, files and secrets.

extension Params {
  /// Half of the least that Linux allows for a process's arguments and variables together.
  private static let maximumArgumentBytes = 65_536
  private static let maximumEntries = 1000

  func attachments() throws(JSONRPCError) -> JobAttachments {
    var given = JobAttachments()
    given.arguments = try arguments()
    (given.stdin, given.inputs) = (try fileSet("stdin"), try fileSet("inputs"))
    let paths = try list(
      "artifacts", count: 0...Self.maximumEntries, expected: "an array of at most \(Self.maximumEntries) paths"
    ) { $0.stringValue }
    for path in paths ?? [] {
      let short = RelativePath.normalized(path)
      try checking("artifacts") { () throws(FileError) in try RelativePath.check(short.isEmpty ? path : short) }
      given.artifacts.append(short)
    }
    for (name, text) in try pairs("input_from") {
      guard (try? RelativePath.check(name)) != nil, RelativePath.components(name).count == 1, let id = try? JobID(text)
      else { throw invalid("input_from", expected: "directory names without \"/\", each with the id of a job") }
      given.inputFrom[ExactText(name)] = id
    }
    for (key, name) in try pairs("secret_env") {
      guard let variable = try? VariableName(key) else {
        throw invalid("secret_env", expected: VariableName.expectation)
      }
      guard StoredSecret.isName(name) else {
        throw invalid("secret_env.\(key)", expected: "the name of a secret: 1 to 128 of A-Z, a-z, 0-9, _, . and -")
      }
      given.secretEnvironment[variable] = name
    }
    return given
  }

  /// Reports a `FileError` as a fault of one field.
  func checking<Value>(_ name: String, _ body: () throws(FileError) -> Value) throws(JSONRPCError) -> Value {
    do { return try body() } catch {
      throw .invalidParams(field: field(name), expected: "valid files", problem: error.description)
    }
  }

  private func arguments() throws(JSONRPCError) -> [String] {
    let words = try list("args", expected: "an array of strings without NUL") {
      $0.stringValue.flatMap { $0.hasZeroByte ? nil : $0 }
    }
    guard let words else { return [] }
    guard words.reduce(0, { $0 + $1.utf8.count + 1 }) <= Self.maximumArgumentBytes else {
      throw invalid("args", expected: "at most \(Self.maximumArgumentBytes) bytes; pass more as a file")
    }
    return words
  }

  private func fileSet(_ name: String) throws(JSONRPCError) -> String? {
    guard let id = try optionalString(name) else { return nil }
    guard FileSet.isID(id) else { throw invalid(name, expected: "an id returned by files.commit") }
    return id
  }

  private func pairs(_ name: String) throws(JSONRPCError) -> [(String, String)] {
    guard optional(name) != nil else { return [] }
    let members = try params(name).object.members
    let pairs = members.compactMap { key, value in value.stringValue.map { (key, $0) } }
    guard pairs.count == members.count, pairs.count <= Self.maximumEntries else {
      throw invalid(name, expected: "an object of at most \(Self.maximumEntries) strings")
    }
    return pairs
  }
}
