/// Compares two texts line by line, by their bytes.
enum LineDifference {
  private typealias Line = [UInt8]

  private static let contextLines = 2
  /// The comparison takes quadratic time and memory. A longer changed part is shown as replaced.
  private static let maximumCompared = 4000

  /// Returns the removed and added lines with their neighbours. A part after a gap begins with its new line number.
  static func lines(from before: String, to after: String) -> [String] {
    let edits = edits(from: split(before), to: split(after))
    var output: [String] = []
    var (number, isAfterGap) = (1, false)
    for (index, edit) in edits.enumerated() {
      defer { if edit.sign != "-" { number += 1 } }
      let nearby = edits[max(0, index - contextLines)...min(edits.count - 1, index + contextLines)]
      if nearby.allSatisfy({ $0.sign == " " }) {
        isAfterGap = true
        continue
      }
      if isAfterGap { output.append("@ line \(number)") }
      isAfterGap = false
      let isComplete = edit.line.last == 0x0A
      output.append("\(edit.sign) \(String(decoding: edit.line.dropLast(isComplete ? 1 : 0), as: UTF8.self))")
      if !isComplete, edit.sign != " " { output.append("\\ no newline at the end") }
    }
    return output
  }

  /// The lines keep their endings.
  private static func split(_ text: String) -> [Line] {
    var lines: [Line] = text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false).map { Line($0) }
    for index in lines.indices.dropLast() { lines[index].append(0x0A) }
    return lines.filter { !$0.isEmpty }
  }

  private static func edits(from old: [Line], to new: [Line]) -> [(sign: String, line: Line)] {
    let (oldKept, newKept) = commonLines(old, new)
    var edits: [(sign: String, line: Line)] = []
    var (oldStart, newStart) = (0, 0)
    for (oldEnd, newEnd) in zip(oldKept + [old.count], newKept + [new.count]) {
      for line in old[oldStart..<oldEnd] { edits.append(("-", line)) }
      for line in new[newStart..<newEnd] { edits.append(("+", line)) }
      if newEnd < new.count { edits.append((" ", new[newEnd])) }
      (oldStart, newStart) = (oldEnd + 1, newEnd + 1)
    }
    return edits
  }

  /// Returns the indices that the unchanged lines have in each text.
  private static func commonLines(_ old: [Line], _ new: [Line]) -> ([Int], [Int]) {
    let head = zip(old, new).prefix { $0.0 == $0.1 }.count
    let tail = zip(old[head...].reversed(), new[head...].reversed()).prefix { $0.0 == $0.1 }.count
    let (oldPart, newPart) = (old[head..<old.count - tail], new[head..<new.count - tail])
    var (removed, added) = (Set(oldPart.indices), Set(newPart.indices))
    if oldPart.count + newPart.count <= maximumCompared {
      (removed, added) = ([], [])
      for change in newPart.difference(from: oldPart) {
        switch change {
        case .remove(let offset, _, _): removed.insert(head + offset)
        case .insert(let offset, _, _): added.insert(head + offset)
        }
      }
    }
    return (old.indices.filter { !removed.contains($0) }, new.indices.filter { !added.contains($0) })
  }
}
