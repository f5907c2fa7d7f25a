import JSON
import Wire

/// When an attempt wrote its output. What precedes the first mark was written as the attempt started.
package struct OutputTimes: Hashable, Sendable {
  /// Says that the bytes from these offsets on were written this long after the attempt's start.
  package struct Mark: Hashable, Sendable {
    package let milliseconds, stdout, stderr: Int

    package static let start = Mark(milliseconds: 0, stdout: 0, stderr: 0)

    fileprivate var numbers: [Int] { [milliseconds, stdout, stderr] }
  }

  package static let maximumMarks = 1000
  private static let maximumNumber = 1 << 46

  package private(set) var marks: [Mark] = []

  package init() {}

  /// Takes the three numbers of each mark. Fails if there are too many marks, or if a number decreases.
  package init?(_ rows: [[Int]]) {
    guard rows.count <= Self.maximumMarks else { return nil }
    for row in rows {
      guard row.count == 3, zip(last.numbers, row).allSatisfy({ $0 <= $1 && $1 <= Self.maximumNumber }) else {
        return nil
      }
      marks.append(Mark(milliseconds: row[0], stdout: row[1], stderr: row[2]))
    }
  }

  private var last: Mark { marks.last ?? .start }

  /// Adds a mark if the last one is `spacing` milliseconds old. The spacing doubles whenever the marks become too many,
  /// which keeps those that end a long silence.
  package mutating func add(at milliseconds: Int, stdout: Int, stderr: Int, spacing: inout Int) {
    guard milliseconds - last.milliseconds >= spacing else { return }
    marks.append(Mark(milliseconds: milliseconds, stdout: stdout, stderr: stderr))
    while marks.count > Self.maximumMarks {
      let all = marks
      (marks, spacing) = ([], spacing * 2)
      for mark in all where mark.milliseconds - last.milliseconds >= spacing { marks.append(mark) }
    }
  }

  /// Divides a range of one stream into stretches, and returns where each begins and when it was written.
  package func stretches(of stream: KeyPath<Mark, Int>, in range: Range<Int>) -> [(offset: Int, milliseconds: Int)] {
    var found: [(offset: Int, milliseconds: Int)] = []
    for mark in [Mark.start] + marks {
      let offset = max(mark[keyPath: stream], range.lowerBound)
      guard offset < range.upperBound else { break }
      if found.last?.offset == offset { found.removeLast() }
      found.append((offset, mark.milliseconds))
    }
    return found
  }

  /// The parameter `output_times` of `work.finish`.
  package var json: JSON { .array(marks.map { .array($0.numbers.map { .int(Int64($0)) }) }) }

  /// The field of a history line: each mark's differences from the previous one.
  var text: String {
    zip([Mark.start] + marks, marks).map { a, b -> String in
      "\(b.milliseconds - a.milliseconds),\(b.stdout - a.stdout),\(b.stderr - a.stderr)"
    }.joined(separator: " ")
  }

  init?(text: String) {
    var rows: [[Int]] = []
    for field in text.fields(separatedBy: " ") {
      let differences: [Int] = field.fields(separatedBy: ",").map { Int($0) ?? -1 }
      rows.append(zip(rows.last ?? Mark.start.numbers, differences).map { $0 &+ $1 })
    }
    self.init(rows)
  }
}

extension OutputTimes: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(marks.map(\.numbers)) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard let times = Self(try reader.value([[Int]].self)) else { throw MalformedWire("invalid times of output") }
    self = times
  }
}

extension JobAttempt {
  /// `nil` if the attempt is running, was lost, or was executed by a version that does not report them.
  package var outputTimes: OutputTimes? {
    guard let end else { return nil }
    // Attempts under a second store none. The other second allows for the commit of the start and for the report.
    return end.usage?.times ?? (end.at.milliseconds - startedAt.milliseconds < 2000 ? OutputTimes() : nil)
  }
}

extension AttemptReport {
  package var times: OutputTimes? {
    get { usage?.times }
    set { usage = ResourceUsage(usage, masked: usage?.masked, times: newValue) }
  }
}

extension JobEvent {
  /// The event as the event log keeps it, whose readers expect small entries.
  package var withoutTimes: JobEvent {
    var event = self
    event.usage = ResourceUsage(usage, masked: usage?.masked, times: nil)
    return event
  }
}
