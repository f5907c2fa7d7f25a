import ExactText

/// The name of a variable in the environment of a process: 1 to 256 bytes of printable ASCII without `=`.
///
/// Jobs that predate this rule may have other names, which are kept unchanged.
public struct VariableName: ComparedExactly, Sendable, CustomStringConvertible, ExpressibleByStringLiteral {
  /// The length limit that `init(_:)` enforces.
  public static let maximumBytes = 256
  /// The rule as text for error messages; completes "expected …".
  public static let expectation = "a name of 1 to \(maximumBytes) bytes of printable ASCII without \"=\""

  public let rawValue: String

  /// Skips validation. Use it only for values that were validated before (from the store or another node).
  public init(trusted: String) { rawValue = trusted }
  public init(stringLiteral: String) { rawValue = stringLiteral }

  /// Validates user input.
  /// - Throws: `InvalidName` if the string does not meet `expectation`.
  public init(_ string: String) throws(InvalidName) {
    let bytes = string.utf8
    guard (1...Self.maximumBytes).contains(bytes.count),
      bytes.allSatisfy({ (0x20...0x7E).contains($0) && $0 != UInt8(ascii: "=") })
    else { throw InvalidName(reason: "must be \(Self.expectation)") }
    rawValue = string
  }

  public var description: String { rawValue }
}
