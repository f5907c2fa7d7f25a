/// The texts to mask in a job's output, as an Aho-Corasick automaton, which finds all of them in one pass.
package struct MaskPatterns: Sendable {
  /// A prefix of a pattern. Index 0 is the empty one, and stands for "none" in `child` and `sibling`.
  private struct State {
    var child: Int32 = 0
    var sibling: Int32 = 0
    /// The longest proper suffix that is a state too.
    var fallback: Int32 = 0
    var length: Int32 = 0
    /// The length of the longest pattern that ends here.
    var match: Int32 = 0
    var lastByte: UInt8 = 0
  }

  let secrets: [String]
  private var states = [State()]
  /// The children of state 0 by byte, since most output stays there.
  private var starts = [Int32](repeating: 0, count: 256)

  /// Shorter lines of a value, such as a closing brace, would match unrelated output.
  private static let shortestLine = 8

  /// Matches each value without its surrounding white space, and its lines, which programs indent, join or prefix.
  /// Their `EscapedForms` match too.
  package init(secrets: some Sequence<String>) {
    self.secrets = Array(secrets)
    for secret in self.secrets {
      let bytes = Array(secret.utf8)[...]
      let core = Self.trimmed(bytes)
      add(core.isEmpty ? bytes : core)
      var forms = EscapedForms.all(of: String(decoding: core, as: UTF8.self))
      for line in core.split(separator: 0x0A).map(Self.trimmed) where line.count >= Self.shortestLine {
        add(line)
        forms += EscapedForms.literals(of: String(decoding: line, as: UTF8.self))
      }
      for form in Set(forms.map { Array($0.utf8) }) { add(form[...]) }
    }
    linkFallbacks()
  }

  /// Returns the state after one more byte.
  func next(_ state: Int, _ byte: UInt8) -> Int {
    var state = state
    while true {
      let next = child(of: state, byte)
      if next != 0 || state == 0 { return next }
      state = Int(states[state].fallback)
    }
  }

  /// How many of the latest bytes begin a pattern.
  func prefixLength(at state: Int) -> Int { Int(states[state].length) }
  /// How many of the latest bytes are a whole pattern.
  func matchLength(at state: Int) -> Int { Int(states[state].match) }

  /// The bytes that lead to a state.
  func prefix(at state: Int) -> [UInt8] {
    var (bytes, current) = ([UInt8](), state)
    // A state is created after its parent.
    for parent in (0..<state).reversed() where child(of: parent, states[current].lastByte) == current {
      bytes.append(states[current].lastByte)
      current = parent
    }
    return bytes.reversed()
  }

  private func child(of state: Int, _ byte: UInt8) -> Int {
    if state == 0 { return Int(starts[Int(byte)]) }
    var child = Int(states[state].child)
    while child != 0, states[child].lastByte != byte { child = Int(states[child].sibling) }
    return child
  }

  private mutating func add(_ pattern: ArraySlice<UInt8>) {
    var state = 0
    for byte in pattern {
      var next = child(of: state, byte)
      if next == 0 {
        next = states.count
        states.append(State(sibling: states[state].child, length: states[state].length + 1, lastByte: byte))
        states[state].child = Int32(next)
        if state == 0 { starts[Int(byte)] = Int32(next) }
      }
      state = next
    }
    states[state].match = states[state].length
  }

  /// Visits the states by length, because a fallback is always shorter.
  private mutating func linkFallbacks() {
    var queue = starts.filter { $0 != 0 }.map { Int($0) }[...]
    while let parent = queue.popFirst() {
      var child = Int(states[parent].child)
      while child != 0 {
        let fallback = next(Int(states[parent].fallback), states[child].lastByte)
        states[child].fallback = Int32(fallback)
        states[child].match = max(states[child].match, states[fallback].match)
        queue.append(child)
        child = Int(states[child].sibling)
      }
    }
  }

  private static func trimmed(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    func isText(_ byte: UInt8) -> Bool { byte != 0x20 && !(0x09...0x0D).contains(byte) }
    guard let first = bytes.firstIndex(where: isText), let last = bytes.lastIndex(where: isText) else { return [] }
    return bytes[first...last]
  }
}
