import JSON
import Wire

/// How often `***` replaced a secret in what one attempt produced.
package struct MaskCounts: Hashable, Sendable {
  package let stdout, stderr: Int
  /// In the result of a completed job, which for a process is its standard output.
  package let result: Int

  /// Fails if nothing was replaced.
  package init?(stdout: Int, stderr: Int, result: Int) {
    guard stdout > 0 || stderr > 0 || result > 0 else { return nil }
    (self.stdout, self.stderr, self.result) = (stdout, stderr, result)
  }

  package var json: JSON {
    ["stdout": .int(Int64(stdout)), "stderr": .int(Int64(stderr)), "result": .int(Int64(result))]
  }

  /// Whether output has the marker. If not, nobody needs to look up its counts.
  package static func mayApply(to output: [UInt8]) -> Bool {
    var run = 0
    for byte in output {
      run = byte == UInt8(ascii: "*") ? run + 1 : 0
      if run == 3 { return true }
    }
    return false
  }

  /// What to tell someone who uses `subject` as data.
  package static func warning(about subject: String, count: Int) -> String {
    "a secret was replaced by *** in \(subject) (\(count == 1 ? "once" : "\(count) times")); "
      + "write data to an artifact, which is not masked"
  }
}

extension MaskCounts: WireValue {
  package func encode(into writer: inout WireWriter) {
    for count in [stdout, stderr, result] { writer.add(count) }
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard let counts = Self(stdout: try reader.value(), stderr: try reader.value(), result: try reader.value()) else {
      throw MalformedWire("empty counts of masked secrets")
    }
    self = counts
  }
}

extension [JobEvent] {
  /// The counts of an attempt that has ended.
  package func masked(inAttempt number: Int) -> MaskCounts? {
    attempts.last { $0.number == number }?.end?.usage?.masked
  }
}

extension AttemptReport {
  package var masked: MaskCounts? {
    get { usage?.masked }
    set { usage = ResourceUsage(usage, masked: newValue, times: usage?.times) }
  }
}
