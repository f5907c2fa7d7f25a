import Glibc
import JobModel

/// One line of a service's log. A file holds it as `2026-01-31T12:00:00.000Z REPLICA STREAM TEXT`.
package struct ServiceLogLine: Hashable, Sendable {
  package typealias Stream = LogStream

  package let unixMilliseconds: Int64
  package let replica: Int
  package let stream: Stream
  package let text: String

  package init(unixMilliseconds: Int64, replica: Int, stream: Stream, text: String) {
    self.unixMilliseconds = unixMilliseconds
    self.replica = replica
    self.stream = stream
    self.text = text
  }

  /// Parses a line with its line feed; `nil` if it is damaged or not of the wanted replica.
  init?(stored line: ArraySlice<UInt8>, of wanted: Int?) {
    let fields = line.dropFirst(25).dropLast().split(separator: 0x20, maxSplits: 2, omittingEmptySubsequences: false)
    guard fields.count == 3, let replica = Int(String(decoding: fields[0], as: UTF8.self)),
      wanted == nil || wanted == replica, let stream = Stream(rawValue: String(decoding: fields[1], as: UTF8.self))
    else { return nil }
    func number(_ offset: Int, _ digits: Int = 2) -> Int32 {
      line.dropFirst(offset).prefix(digits).reduce(Int32(0)) { $0 * 10 + Int32($1 & 0x0F) }
    }
    var time = tm()
    time.tm_year = number(0, 4) - 1900
    time.tm_mon = number(5) - 1
    (time.tm_mday, time.tm_hour, time.tm_min, time.tm_sec) = (number(8), number(11), number(14), number(17))
    self.init(
      unixMilliseconds: Int64(timegm(&time)) * 1000 + Int64(number(20, 3)), replica: replica, stream: stream,
      text: String(decoding: fields[2], as: UTF8.self))
  }
}

/// Consecutive lines of a service's log on one node.
package struct ServiceLogPage: Sendable {
  package var lines: [ServiceLogLine]
  /// The cursor for the lines that follow.
  package var next: Int64
  /// How much was rotated away between the requested cursor and these lines.
  package var skippedBytes: Int64
  /// If a tail did not fit, the cursor for reading all of it.
  package var tailStart: Int?

  package init(lines: [ServiceLogLine] = [], next: Int64 = 0, skippedBytes: Int64 = 0) {
    self.lines = lines
    self.next = next
    self.skippedBytes = skippedBytes
  }
}

/// Whole lines that arrived together.
struct LogChunk: Sendable {
  var time = Timestamp.now
  let replica: Int
  let stream: ServiceLogLine.Stream
  let lines: [UInt8]

  /// What precedes each line in a file.
  var prefix: [UInt8] { Array("\(time) \(replica) \(stream.rawValue) ".utf8) }
  /// Roughly the memory that it takes.
  var cost: Int { lines.capacity + 96 }
}
