import JobModel
import Wire

/// Records the `OutputTimes` of a running attempt. It stays valid in another process until the machine reboots.
struct OutputClock: Hashable, Sendable {
  private var start = OutputClock.now
  private var spacing = 1000
  private var recorded = OutputTimes()
  private var hasOutput = false

  private static var now: Int { Int(GuardProcess.nowMilliseconds) }

  /// Accounts for the time between the attempt's start and its launch.
  mutating func backdate(by delay: Duration) { start -= Int(delay / .milliseconds(1)) }

  /// Notes that output has arrived, given how many bytes each stream had before.
  mutating func noteOutput(stdout: Int, stderr: Int) {
    hasOutput = true
    recorded.add(at: Self.now - start, stdout: stdout, stderr: stderr, spacing: &spacing)
  }

  /// What to report if the attempt ends now. For a short one, its start says it all.
  var times: OutputTimes? { hasOutput && Self.now - start >= 1000 ? recorded : nil }
}

extension OutputClock: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: start, spacing, recorded, hasOutput) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (start, spacing, recorded, hasOutput) = try reader.values()
  }
}
