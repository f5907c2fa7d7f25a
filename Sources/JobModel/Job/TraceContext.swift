/// The trace that a job belongs to, in the format of the `traceparent` header (W3C Trace Context, section 3.2):
/// `00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01`.
public struct TraceContext: Hashable, Sendable {
  /// The header value, normalized to version `00`: 55 characters.
  public let text: String

  /// The trace id: 32 hexadecimal digits that all spans of the trace share.
  public var id: String { String(Substring(text.utf8.dropFirst(3).prefix(32))) }

  /// A value for the `traceresponse` header (Trace Context Level 2, section 4.1): the same trace id with a new random
  /// span id for this node.
  public var response: String {
    let span = String(UInt64.random(in: 1...(.max)), radix: 16)
    return
      "00-\(id)-\(String(repeating: "0", count: 16 - span.utf8.count))\(span)-\(String(Substring(text.utf8.suffix(2))))"
  }

  /// Parses a `traceparent` value; returns `nil` if it is invalid. Reads only the version `00` fields of later
  /// versions.
  public init?(_ text: String) {
    let bytes = Array(text.utf8)
    func isHexadecimal(_ range: Range<Int>) -> Bool {
      bytes[range].allSatisfy { (0x30...0x39).contains($0) || (0x61...0x66).contains($0) }
    }
    // Version, trace id, span id and flags, separated by "-" (0x2D). Neither id may be all "0" (0x30).
    guard bytes.count >= 55, bytes[2] == 0x2D, bytes[35] == 0x2D, bytes[52] == 0x2D,
      [0..<2, 3..<35, 36..<52, 53..<55].allSatisfy(isHexadecimal),
      bytes[3..<35].contains(where: { $0 != 0x30 }), bytes[36..<52].contains(where: { $0 != 0x30 })
    else { return nil }
    let version = bytes[0..<2]
    // Version "ff" is invalid, and only versions after "00" may append fields.
    guard version != [0x66, 0x66], bytes.count == 55 || version != [0x30, 0x30] && bytes[55] == 0x2D else { return nil }
    self.text = "00" + String(decoding: bytes[2..<55], as: UTF8.self)
  }
}

extension Job {
  /// Returns the job with `trace` attached, unless it already has a trace.
  public func traced(by trace: TraceContext?) -> Job {
    guard let trace, options?.trace == nil else { return self }
    var options = options ?? JobOptions()
    options.trace = trace
    return with(options: options)
  }
}
