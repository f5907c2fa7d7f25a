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
    if name.utf8.elementsEqual(text.utf8) { return true }
    let scalars = Array(name.unicodeScalars)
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
