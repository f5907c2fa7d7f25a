import ArgumentParser
import ExactText
import JSONRPC
import Terminal

/// The flags of the commands that read or retry an array.
struct ArrayFlags: ParsableArguments {
  @Flag(help: "Exit with 0 even if jobs or output are missing.") var allowPartial = false
  @Flag(help: "Do nothing, and exit with 2, if jobs of an array are missing.") var mustExist = false

  func check(on node: NodeConnection) -> ArrayCheck {
    ArrayCheck(node: node, mustExist: mustExist, allowsPartial: allowPartial)
  }
}

/// Reports the arrays that have fewer members than their `array_size`. Otherwise a part would pass for the whole.
struct ArrayCheck: Sendable {
  let node: NodeConnection
  var mustExist = false
  var allowsPartial = false

  /// A context may hold any number of arrays.
  private static let mostNamed = 10

  /// Lists the jobs of a context, and tells which members are missing.
  /// - Throws: if any is, with `mustExist`.
  func jobs(in context: String, fields: [String] = []) async throws(CommandFailure) -> (JobQueryResults, Shortfall) {
    let found = try await list(context, fields: fields)
    return (found, try shortfall(await gaps(in: found, of: context)))
  }

  /// Lists the jobs of a context, with `array_size`.
  func list(_ context: String, fields: [String], limit: Int = .max, withUnused: Bool = false)
    async throws(CommandFailure) -> JobQueryResults
  {
    let query: JSONObject = ["context_id": .string(context), "fields": JSON(strings: fields + ["array_size"])]
    var found = JobQueryResults(withUnused: withUnused)
    try await found.fetch(query, from: node, limit: limit)
    return found
  }

  /// Describes the incomplete arrays of a context. It lists the variables only if a member seems to be missing.
  func gaps(in found: JobQueryResults, of context: String) async throws(CommandFailure) -> [String] {
    // The jobs of a node that is down still exist, and the commands report that node.
    guard found.missing.isEmpty else { return [] }
    let gaps = Self.gaps(among: found.jobs)
    if gaps.isEmpty || found.jobs[0]["env_vars"] != nil { return gaps }
    let whole = try await list(context, fields: ["env_vars"])
    return whole.missing.isEmpty ? Self.gaps(among: whole.jobs) : gaps
  }

  func shortfall(_ gaps: [String]) throws(CommandFailure) -> Shortfall {
    guard let first = gaps.first else { return Shortfall() }
    let hint = "they were deleted or never submitted; repeating the submission with its --id creates them"
    if mustExist { throw .usage("--must-exist: \(first)", hints: gaps.dropFirst() + [hint]) }
    return Shortfall(gaps, hint: hint, isAllowed: allowsPartial)
  }

  /// Describes each incomplete array. Items may have been appended, so the largest size counts.
  static func gaps(among jobs: [JSON]) -> [String] {
    var arrays: [ExactText: (present: Int, size: Int)] = [:]
    for job in jobs {
      let size = job["array_size"]?.intValue.map { Int($0) }
      guard let name = array(of: job, hasSize: size != nil) else { continue }
      let known = arrays[name] ?? (0, 0)
      arrays[name] = (known.present + 1, max(known.size, size ?? 0))
    }
    let incomplete = arrays.filter { $0.value.present < $0.value.size }.sorted { $0.key < $1.key }
    let lines = incomplete.prefix(mostNamed).map { name, array in
      let count = array.size - array.present
      return "\(count) of the \(array.size) jobs of \(quoted(name.rawValue)) \(count == 1 ? "is" : "are") missing"
    }
    let rest = incomplete.count - lines.count
    return rest == 0 ? lines : lines + ["jobs of \(counted(rest, "more array")) are missing"]
  }

  private static func array(of job: JSON, hasSize: Bool) -> ExactText? {
    let id = (job["id"]?.stringValue ?? "").utf8
    // A job of `--each-node` ends with its node's name, which may contain dots.
    if let node = job["env_vars"]?["HERO_STEP"]?.stringValue, id.reversed().starts(with: ".\(node)".utf8.reversed()) {
      return ExactText(String(decoding: id.dropLast(node.utf8.count + 1), as: UTF8.self))
    }
    // A member that was stored before 0.6.0 has no size.
    guard let dot = id.lastIndex(of: UInt8(ascii: ".")),
      hasSize || UInt32(String(decoding: id[dot...].dropFirst(), as: UTF8.self)) != nil
    else { return nil }
    return ExactText(String(decoding: id[..<dot], as: UTF8.self))
  }
}
