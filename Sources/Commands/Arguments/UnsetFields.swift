import JSONRPC
import Supervisor
import Terminal

/// The values of `--unset`: a field, by its own name or its flag's, or one entry of a mapping, as in `env.NAME`.
struct UnsetFields {
  /// The fields that are reset as a whole.
  private(set) var fields: [String] = []
  private var entries: [(field: String, name: String, given: String)] = []

  /// The flags whose names are not those of their fields. A job's flags are the keys of files.
  private static let flags: [String: [String]] = [
    "param": ["params"], "worker_runner": ["worker_runners"], "pin": ["node"], "retries": ["max_attempts", "retry_on"],
    "jitter": ["jitter_seconds"], "late_after": ["late_after_seconds"], "warn_after": ["warn_after_seconds"],
    "event": ["events"], "signing_secret_file": ["signing_secret"], "receiver_ca_file": ["ca"],
  ]
  private static let mappings = JobField.names(of: .names).union(["params"])

  init(_ values: [String], among known: [String]) throws(CommandFailure) {
    for value in values {
      let head = value.utf8.prefix { $0 != UInt8(ascii: ".") }
      let key = String(decoding: head, as: UTF8.self).replacing("-", with: "_")
      let (names, isEntry) = (
        Self.flags[key] ?? [FileSection.scheduledJob[key]?.field ?? key], head.count < value.utf8.count
      )
      guard names.allSatisfy(known.contains), !isEntry || Self.mappings.contains(names[0]) else {
        throw .usage(
          "--unset: expected one of \(known.joined(separator: ", ")), got \(quoted(value))",
          hints: known.contains("env_vars") ? ["--unset env.NAME removes one variable"] : [])
      }
      if isEntry {
        entries.append((names[0], String(decoding: value.utf8.dropFirst(head.count + 1), as: UTF8.self), value))
      } else {
        fields += names
      }
    }
  }

  /// The fields that change, as a whole or in part.
  var affected: [String] { fields + entries.map(\.field) }

  /// - Parameter owner: the definition's name, for an error.
  func remove(from object: inout JSONObject, of owner: String) throws(CommandFailure) {
    let original = object
    for (field, name, given) in entries {
      guard original[field]?[name] != nil else { throw .usage("--unset: \(owner) sets no \(quoted(given))") }
      var mapping = object[field]?.objectValue ?? [:]
      mapping[name] = Optional.none
      object[field] = .object(mapping)
    }
    for field in fields { object[field] = Optional.none }
  }
}
