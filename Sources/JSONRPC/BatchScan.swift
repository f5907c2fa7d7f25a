/// Counts the calls and values in a body without parsing it.
public struct BatchScan: Sendable {
  /// Scanning more bytes than this can take a millisecond, and is worth another thread.
  public static let offloadThreshold = 1 << 20

  /// The number of top-level array elements, counted by their commas; `nil` if the text is not an array. Exact for
  /// valid JSON, otherwise an estimate of what a parser would start to build.
  let calls: Int?
  /// The number of values, at any depth, that a parser would build; 0 for a small non-array text, which is not scanned.
  let values: Int

  /// Scans a body, in time linear in its size.
  public init(_ text: [UInt8]) {
    (calls, values) = text.withUnsafeBytes(Self.count)
  }

  private static func count(_ bytes: UnsafeRawBufferPointer) -> (calls: Int?, values: Int) {
    guard let start = bytes.firstIndex(where: { !$0.isJSONWhitespace }) else { return (nil, 0) }
    let isArray = bytes[start] == UInt8(ascii: "[")
    guard isArray || bytes[start] == UInt8(ascii: "{") && bytes.count > Cost.uncountedBytes else { return (nil, 0) }
    var offset = start + 1
    var depth = 1
    // The outer container and its first element. Each further value follows a comma or an opening bracket.
    var values = 2
    var commas = 0
    var hasElement = false
    while offset < bytes.count, depth > 0 {
      let byte = bytes[offset]
      offset += 1
      switch byte {
      case UInt8(ascii: "\""):
        hasElement = true
        offset = bytes.endOfString(from: offset) ?? bytes.count
      case UInt8(ascii: "["), UInt8(ascii: "{"):
        hasElement = true
        depth += 1
        values += 1
      case UInt8(ascii: "]"), UInt8(ascii: "}"): depth -= 1
      case UInt8(ascii: ","):
        hasElement = true
        values += 1
        if depth == 1 { commas += 1 }
      default: hasElement = hasElement || !byte.isJSONWhitespace
      }
    }
    return (isArray ? (hasElement ? commas + 1 : 0) : nil, values)
  }
}
