// A job's place in a pipeline or an array.

extension Job {
  package var stepName: String? { environment[VariableName(trusted: "HERO_STEP")] }
  private var arrayIndex: String? { environment[VariableName(trusted: "HERO_INDEX")] }

  /// What precedes the step's name in the id; empty unless the job is a step.
  package var runPrefix: [UInt8] {
    stepName.flatMap { idPrefix(before: "\($0).\(arrayIndex ?? "")") ?? idPrefix(before: $0) } ?? []
  }

  /// Whether its id extends its context, as in a group that a client has made.
  package var isNamedAfterContext: Bool { !contextID.isEmpty && id.rawValue.utf8.starts(with: "\(contextID).".utf8) }

  /// What the ids of its pipeline or array begin with; its whole id if it stands alone.
  package var groupPrefix: [UInt8] {
    if case let run = runPrefix, !run.isEmpty { return run }
    if let array = arrayIndex.flatMap(idPrefix) { return array }
    // A Python `map` has no variables, and may have any context.
    let number = id.rawValue.utf8.reversed().prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    let isMapped = isNamedAfterContext || id.rawValue.utf8.starts(with: "map-".utf8)
    return Array(id.rawValue.utf8.dropLast(isMapped ? number.count : 0))
  }

  private func idPrefix(before name: String) -> [UInt8]? {
    let bytes = id.rawValue.utf8
    return bytes.reversed().starts(with: ".\(name)".utf8.reversed()) ? Array(bytes.dropLast(name.utf8.count)) : nil
  }
}
