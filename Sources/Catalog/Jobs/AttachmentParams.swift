import ExactText
import JSONRPC
import JobFiles
import JobModel

// Parses a job's arguments, files and secrets.

extension Params {
  /// Half of the least that Linux allows for a process's arguments and variables together.
  private static let maximumArgumentBytes = 65_536
  private static let maximumEntries = 1000

  func artifactPaths(_ name: String) throws(JSONRPCError) -> [String] {
    let expected = "an array of at most \(Self.maximumEntries) paths"
    let paths = try list(name, count: 0...Self.maximumEntries, expected: expected) { $0.stringValue } ?? []
    return try paths.map { path throws(JSONRPCError) in
      // Surplus slashes and dots do not count towards the limit, unless they double it.
      let short = path.utf8.count <= 2 * RelativePath.maximumBytes ? RelativePath.normalized(path) : path
      try checking(name) { () throws(FileError) in try RelativePath.check(short.isEmpty ? path : short) }
      return short
    }
  }

  func inputSources(_ name: String) throws(JSONRPCError) -> [ExactText: JobID] {
    var sources: [ExactText: JobID] = [:]
    for (key, text) in try pairs(name) {
      guard (try? RelativePath.check(key)) != nil, RelativePath.components(key).count == 1, let id = try? JobID(text)
      else { throw invalid(name, expected: "directory names without \"/\", each with the id of a job") }
      sources[ExactText(key)] = id
    }
    return sources
  }

  func secretVariables(_ name: String) throws(JSONRPCError) -> [VariableName: String] {
    var secrets: [VariableName: String] = [:]
    for (key, secret) in try pairs(name) {
      guard let variable = try? VariableName(key) else { throw invalid(name, expected: VariableName.expectation) }
      guard StoredSecret.isName(secret) else {
        throw invalid("\(name).\(key)", expected: "the name of a secret: 1 to 128 of A-Z, a-z, 0-9, _, . and -")
      }
      secrets[variable] = secret
    }
    return secrets
  }

  /// Reports a `FileError` as a fault of one field.
  package func checking<Value>(_ name: String, _ body: () throws(FileError) -> Value) throws(JSONRPCError) -> Value {
    do { return try body() } catch {
      throw .invalidParams(field: field(name), expected: "valid files", problem: error.description)
    }
  }

  func arguments(_ name: String) throws(JSONRPCError) -> [String] {
    var bytes = 0
    for word in optional(name)?.arrayValue ?? [] {
      bytes += (word.stringValue?.utf8.count ?? 0) + 1
      guard bytes <= Self.maximumArgumentBytes else {
        throw invalid(name, expected: "at most \(Self.maximumArgumentBytes) bytes; pass more as a file")
      }
    }
    let words = try list(name, count: 0...Self.maximumArgumentBytes, expected: "an array of strings without NUL") {
      $0.stringValue.flatMap { $0.hasZeroByte ? nil : $0 }
    }
    return words ?? []
  }

  func fileSet(_ name: String) throws(JSONRPCError) -> String? {
    guard let id = try optionalString(name) else { return nil }
    guard FileSet.isID(id) else { throw invalid(name, expected: "an id returned by files.commit") }
    return id
  }

  private func pairs(_ name: String) throws(JSONRPCError) -> [(String, String)] {
    let members = try params(name).object.members
    let pairs = members.prefix(Self.maximumEntries).compactMap { key, value in value.stringValue.map { (key, $0) } }
    guard pairs.count == members.count else {
      throw invalid(name, expected: "an object of at most \(Self.maximumEntries) strings")
    }
    return pairs
  }
}
