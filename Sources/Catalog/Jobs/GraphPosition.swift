import JSONRPC

/// A job's place in its graph. A single job has neither a step nor an index.
package struct GraphPosition: Hashable, Sendable, Comparable {
  package let step: String?
  package let index: Int?

  init(step: String? = nil, index: Int? = nil) { (self.step, self.index) = (step, index) }

  /// Reads the place of a stored job from its variables, since anyone may choose a similar id.
  /// - Parameter group: the prefix of a run's ids, or of those of one array step.
  package init?(of job: JSON, in group: String) {
    let step = job["env_vars"]?["HERO_STEP"]?.stringValue
    let index = job["env_vars"]?["HERO_INDEX"]?.stringValue.flatMap { Int($0) }
    let places = [GraphPosition(step: step, index: index), GraphPosition(step: step), GraphPosition(index: index)]
    let id = job["id"]?.stringValue
    guard let place = places.first(where: { !$0.text.isEmpty && id == "\(group).\($0.text)" }) else { return nil }
    self = place
  }

  /// Such as `build`, `3` or `part.3`.
  package var text: String { [step, index.map { "\($0)" }].compactMap { $0 }.joined(separator: ".") }

  package static func < (a: Self, b: Self) -> Bool { (a.step ?? "", a.index ?? -1) < (b.step ?? "", b.index ?? -1) }

  /// Names a directory for each member's results. Indices are padded with zeros, so that a shell's `*` keeps their order.
  package static func directories(for members: [GraphPosition], named base: String) -> [String] {
    var widths: [String?: Int] = [:]
    for member in members { widths[member.step] = max(widths[member.step] ?? 0, "\(member.index ?? 0)".count) }
    return members.map { member in
      var parts = [base]
      if let step = member.step { parts.append(step) }
      if let index = member.index {
        let digits = "\(index)"
        parts.append(String(repeating: "0", count: widths[member.step, default: 0] - digits.count) + digits)
      }
      return parts.joined(separator: ".")
    }
  }
}
