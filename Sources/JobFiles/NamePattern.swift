/// A pattern for one file name, with `*`, `?` and sets such as `[a-z]` or `[!0-9]`.
///
/// fnmatch(3) depends on the locale, but nodes and workers must agree. `_patterns.py` has the same rules.
struct NamePattern: Sendable {
  private enum Token: Sendable {
    case star
    case literal(Unicode.Scalar)
    case set([ClosedRange<Unicode.Scalar>], isNegated: Bool)

    func accepts(_ scalar: Unicode.Scalar) -> Bool {
      switch self {
      case .star: false
      case .literal(let own): own == scalar
      case .set(let ranges, let isNegated): ranges.contains { $0.contains(scalar) } != isNegated
      }
    }
  }

  /// Up to eight bytes with which every match ends or begins. Of many patterns, only those with one of a name's keys
  /// need to be tried.
  enum Key: Hashable, Sendable {
    case suffix(UInt64)
    case prefix(UInt64)
    case any

    /// One number for each length. No byte of a name is zero, so the numbers differ.
    fileprivate static func packed(_ bytes: some Sequence<UInt8>) -> [UInt64] {
      var number: UInt64 = 0
      return bytes.prefix(8).map { byte in
        number = number << 8 | UInt64(byte)
        return number
      }
    }
  }

  /// A file name, prepared for many patterns.
  struct Name {
    let text: String
    let keys: [Key]
    fileprivate let scalars: [Unicode.Scalar]

    init(_ text: String) {
      self.text = text
      scalars = Array(text.unicodeScalars)
      let (suffixes, prefixes) = (Key.packed(text.utf8.reversed()), Key.packed(text.utf8))
      keys = suffixes.map { Key.suffix($0) } + prefixes.map { Key.prefix($0) } + [Key.any]
    }

    var isHidden: Bool { scalars.first == "." }
  }

  let text: String
  private var tokens: [Token] = []

  /// Whether it stands for any number of directories.
  var isRecursive: Bool { text == "**" }

  init(_ text: String) {
    self.text = text
    var rest = Array(text.unicodeScalars)[...]
    while let scalar = rest.popFirst() {
      switch scalar {
      case "*": tokens.append(.star)
      case "?": tokens.append(.set([], isNegated: true))
      case "[": tokens.append(Self.takeSet(from: &rest) ?? .literal(scalar))
      default: tokens.append(.literal(scalar))
      }
    }
  }

  /// The key of the longer literal end.
  var key: Key {
    func literal(_ tokens: [Token]) -> [[UInt8]] {
      var scalars: [[UInt8]] = []
      for token in tokens {
        guard case .literal(let scalar) = token else { break }
        scalars.append(Array(String(scalar).utf8))
      }
      return scalars
    }
    let prefix = Array(literal(tokens).joined())
    let suffix = Array(literal(tokens.reversed()).reversed().joined())
    if prefix.count > suffix.count { return Key.packed(prefix).last.map { Key.prefix($0) } ?? .any }
    return Key.packed(suffix.reversed()).last.map { Key.suffix($0) } ?? .any
  }

  /// Reads what follows a `[`. A `]` in the first place is a member.
  private static func takeSet(from rest: inout ArraySlice<Unicode.Scalar>) -> Token? {
    let isNegated = rest.first == "!" || rest.first == "^"
    let body = rest.dropFirst(isNegated ? 1 : 0)
    guard let end = body.dropFirst().firstIndex(of: "]") else { return nil }
    var members = body[..<end]
    var ranges: [ClosedRange<Unicode.Scalar>] = []
    while let low = members.popFirst() {
      var high = low
      if members.count >= 2, members.first == "-" {
        members.removeFirst()
        high = members.removeFirst()
      }
      if low <= high { ranges.append(low...high) }
    }
    rest = rest[(end + 1)...]
    return .set(ranges, isNegated: isNegated)
  }

  /// - Parameter includingHidden: whether a wildcard matches a leading dot.
  func matches(_ name: String, includingHidden: Bool = false) -> Bool {
    name.utf8.elementsEqual(text.utf8) || matches(scalars: Array(name.unicodeScalars), includingHidden: includingHidden)
  }

  /// Whether the name matches this text as a pattern, and not merely by being the same text.
  func matches(_ name: Name) -> Bool { matches(scalars: name.scalars, includingHidden: false) }

  private func matches(scalars: [Unicode.Scalar], includingHidden: Bool) -> Bool {
    if !includingHidden, scalars.first == ".", text.unicodeScalars.first != "." { return false }
    var (token, position) = (0, 0)
    // Only the latest star ever needs to take more, so no pattern takes exponential time.
    var afterStar: (token: Int, position: Int)?
    while token < tokens.count || position < scalars.count {
      if token < tokens.count, case .star = tokens[token] {
        token += 1
        afterStar = (token, position)
      } else if token < tokens.count, position < scalars.count, tokens[token].accepts(scalars[position]) {
        (token, position) = (token + 1, position + 1)
      } else if let retry = afterStar, retry.position < scalars.count {
        (token, position) = (retry.token, retry.position + 1)
        afterStar = (token, position)
      } else {
        return false
      }
    }
    return true
  }
}
