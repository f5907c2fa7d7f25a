import Synchronization

/// The body of a request or a batch as a JSON value.
public struct ParsedBody: Sendable {
  /// Runs `parse` on another thread and returns its result.
  public typealias Offload =
    @Sendable (_ parse: @escaping @Sendable () -> Result<ParsedBody, JSONParseError>) async -> Result<
      ParsedBody, JSONParseError
    >

  /// Bodies larger than this many bytes take a millisecond or more to parse, and are worth offloading.
  public static let offloadThreshold = 256 << 10
  /// More values than this take a millisecond or more to free.
  static let manyValues = 20_000

  private(set) var value: JSON
  /// The numeric request ids exactly as the client wrote them; `nil` if the ids in `value` can be echoed unchanged.
  let ids: WrittenIDs?

  static func parse(_ body: [UInt8], maximumValues: Int) -> Result<ParsedBody, JSONParseError> {
    Result { () throws(JSONParseError) in
      do throws(JSONParseError) {
        let value = try JSON.parse(body, maximumValues: maximumValues)
        return ParsedBody(value: value, ids: losesID(value) ? WrittenIDs(body) : nil)
      } catch {
        // The parser may have rejected only an id that is out of range, so retry with the numeric ids set to 0.
        let ids = WrittenIDs(body)
        if ids.isEmpty { throw error }
        return ParsedBody(value: try JSON.parse(ids.textWithZeroIDs, maximumValues: maximumValues), ids: ids)
      }
    }
  }

  /// Frees the values on another thread, and leaves `value` null.
  mutating func free(by offload: Offload) async {
    let tree = Mutex(exchange(&value, with: .null))
    _ = await offload { [empty = self] in
      tree.withLock { $0 = .null }
      return .success(empty)
    }
  }

  /// Whether serializing a parsed id might change its spelling, as with `1e2` or `-0`.
  private static func losesID(_ value: JSON) -> Bool {
    switch value {
    case .object(let call):
      switch call["id"] {
      case .double?, .int(0)?: true
      default: false
      }
    case .array(let calls):
      calls.contains { if case .object = $0 { losesID($0) } else { false } }
    default: false
    }
  }
}
