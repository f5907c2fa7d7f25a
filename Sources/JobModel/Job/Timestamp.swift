import Glibc

/// An instant in UTC with millisecond resolution, written as RFC 3339: `2026-11-24T02:02:19.123Z`.
public struct Timestamp: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Milliseconds since 1970-01-01T00:00:00Z.
  public let milliseconds: Int64

  /// Creates an instant from milliseconds since the Unix epoch.
  public init(milliseconds: Int64) { self.milliseconds = milliseconds }

  /// The clock of this machine (`CLOCK_REALTIME`).
  public static var now: Timestamp {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return Timestamp(milliseconds: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
  }

  public static func < (a: Timestamp, b: Timestamp) -> Bool { a.milliseconds < b.milliseconds }

  public var description: String { String(unsafeUninitializedCapacity: 24) { write($0) } }

  /// Appends the 24-byte RFC 3339 form to `bytes`.
  public func write(into bytes: inout [UInt8]) {
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 24) { text in
      _ = write(text)
      bytes.append(contentsOf: text)
    }
  }

  /// - Returns: the number of bytes written, always 24.
  private func write(_ text: UnsafeMutableBufferPointer<UInt8>) -> Int {
    var days = milliseconds / 86_400_000
    var millisecondOfDay = milliseconds % 86_400_000
    if millisecondOfDay < 0 {
      millisecondOfDay += 86_400_000
      days -= 1
    }
    let date = CivilTime.Date(day: days)

    func write(_ value: Int64, at start: Int, digits: Int) {
      var value = value
      for index in stride(from: start + digits - 1, through: start, by: -1) {
        text[index] = UInt8(ascii: "0") + UInt8(value % 10)
        value /= 10
      }
    }
    write(date.year, at: 0, digits: 4)
    text[4] = UInt8(ascii: "-")
    write(Int64(date.month), at: 5, digits: 2)
    text[7] = UInt8(ascii: "-")
    write(Int64(date.dayOfMonth), at: 8, digits: 2)
    text[10] = UInt8(ascii: "T")
    write(millisecondOfDay / 3_600_000, at: 11, digits: 2)
    text[13] = UInt8(ascii: ":")
    write(millisecondOfDay / 60_000 % 60, at: 14, digits: 2)
    text[16] = UInt8(ascii: ":")
    write(millisecondOfDay / 1000 % 60, at: 17, digits: 2)
    text[19] = UInt8(ascii: ".")
    write(millisecondOfDay % 1000, at: 20, digits: 3)
    text[23] = UInt8(ascii: "Z")
    return 24
  }
}

extension Timestamp {
  /// Reads RFC 3339 (section 5.6), such as `2026-11-24T02:02:19Z`, and the API's other forms that have a zone. Digits
  /// beyond milliseconds are ignored.
  public init?(rfc3339 text: String) {
    guard let time = TimeText.absolute(text) else { return nil }
    self = time
  }
}
