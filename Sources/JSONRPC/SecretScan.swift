import Glibc

/// Finds an API key in a request body without parsing it into values.
///
/// Clients may send their key in the body, as `params.secret`, and a large body must not be parsed before a valid key
/// is found. The scan takes linear time and follows the JSON structure: a `secret` in a payload, in variables or inside
/// a string does not count.
public struct SecretScan: Sendable {
  /// The outcome of a scan.
  public enum Finding: Sendable {
    /// `isKey` accepted a key.
    case key
    /// The body has keys, but `isKey` accepted none.
    case unknownKeys
    case none
    /// `params` or `secret` occurs twice in one object, which the parser would reject too.
    case duplicate(JSONParseError)
  }

  /// The outcome; `.none` if the body has no key at all.
  public private(set) var finding = Finding.none
  /// The `id` of a single call; `nil` if it is missing, too long or invalid, or if the scan stopped before reaching it.
  public private(set) var id: RequestID?
  /// Whether the body is a single call without an `id`.
  public private(set) var isNotification = false
  private let maximumKeys: Int
  private var unknownKeys = 0

  /// Scans a body until a valid key is found, or to its end.
  /// - Parameters:
  ///   - maximumKeys: the scan stops after this many unknown keys.
  ///   - isKey: validates the `secret` of each call, which may be a named parameter or a field of the `params` object,
  ///     passed by name or by position.
  public init(_ body: [UInt8], maximumKeys: Int = .max, isKey: (String) -> Bool) {
    self.maximumKeys = maximumKeys
    body.withUnsafeBytes { bytes in
      var cursor = JSONCursor(bytes)
      switch cursor.next {
      case UInt8(ascii: "{"):
        scanCall(&cursor, isKey)
        guard let range = cursor.id else {
          // A scan that stopped early has not seen whether an id follows.
          isNotification = cursor.isAtEndOfObject && !isDecided
          return
        }
        if range.count <= Self.maximumIDBytes { id = Self.id(UnsafeRawBufferPointer(rebasing: bytes[range])) }
      case UInt8(ascii: "["):
        cursor.enter()
        while cursor.advanceToElement(), !isDecided {
          if cursor.next == UInt8(ascii: "{") { scanCall(&cursor, isKey) } else { cursor.skipValue() }
        }
      default: break
      }
    }
  }

  private static let maximumIDBytes = 65536

  private static func id(_ text: UnsafeRawBufferPointer) -> RequestID? {
    if WrittenIDs.isNumber(text[...]) { return .number(Array(text)) }
    switch try? JSON.parse(text) {
    case .null?: return .null
    case .string(let string)?: return .value(.string(string))
    default: return nil
    }
  }
  private static let maximumKeyBytes = 8192

  private var isDecided: Bool {
    switch finding {
    case .key, .duplicate: true
    case .unknownKeys: unknownKeys >= maximumKeys
    case .none: false
    }
  }

  /// Scans a call from its opening brace to its end, stopping early once the outcome is decided.
  private mutating func scanCall(_ cursor: inout JSONCursor, _ isKey: (String) -> Bool) {
    cursor.enter()
    cursor.id = nil
    var hasParams = false
    while let name = cursor.nextName() {
      if cursor.isName(name, "params") {
        guard !hasParams else {
          finding = .duplicate(cursor.duplicateKeyError(name))
          return
        }
        hasParams = true
        scanParams(&cursor, isKey)
      } else {
        let start = cursor.offset
        cursor.skipValue()
        if cursor.isName(name, "id") { cursor.id = start..<cursor.offset }
      }
      if isDecided { return }
    }
  }

  private mutating func scanParams(_ cursor: inout JSONCursor, _ isKey: (String) -> Bool) {
    switch cursor.next {
    case UInt8(ascii: "{"):
      // An object whose only member is `params` wraps the actual parameters (`Method.params`).
      guard let inner = scanFields(&cursor, isKey), !isDecided else { return }
      var nested = cursor
      nested.offset = inner
      if nested.next == UInt8(ascii: "{") { _ = scanFields(&nested, isKey) }
    case UInt8(ascii: "["):
      cursor.enter()
      var isFirst = true
      while cursor.advanceToElement(), !isDecided {
        if isFirst, cursor.next == UInt8(ascii: "{") { _ = scanFields(&cursor, isKey) } else { cursor.skipValue() }
        isFirst = false
      }
    default: cursor.skipValue()
    }
  }

  /// Looks for `secret` among the members of an object.
  /// - Returns: where the value of `params` begins, if that is the only member.
  private mutating func scanFields(_ cursor: inout JSONCursor, _ isKey: (String) -> Bool) -> Int? {
    cursor.enter()
    var count = 0
    var params: Int?
    var hasSecret = false
    while let name = cursor.nextName() {
      count += 1
      if cursor.isName(name, "params") { params = cursor.offset }
      guard cursor.isName(name, "secret") else {
        cursor.skipValue()
        continue
      }
      guard !hasSecret else {
        finding = .duplicate(cursor.duplicateKeyError(name))
        return nil
      }
      hasSecret = true
      let value = cursor.offset
      let isText = cursor.next == UInt8(ascii: "\"")
      cursor.skipValue()
      guard isText, !cursor.isCutOff, cursor.offset - value <= Self.maximumKeyBytes else { continue }
      guard let key = cursor.text(value + 1..<cursor.offset - 1), !key.isEmpty else { continue }
      finding = isKey(key) ? .key : .unknownKeys
      unknownKeys += 1
      if isDecided { return nil }
    }
    return count == 1 ? params : nil
  }
}
