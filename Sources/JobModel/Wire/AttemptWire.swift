import Wire

extension NodeRun: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(node)
    writer.add(address)
    writer.add(number)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(node: try reader.value(), address: try reader.value(), number: try reader.value())
  }
}

/// On the wire, a report has either all of its output or none.
extension AttemptReport: WireValue {
  package func encode(into writer: inout WireWriter) {
    switch end {
    case .finished(let outcome):
      writer.addInteger(0 as UInt8)
      writer.add(outcome)
    case .aborted(let reason):
      writer.addInteger(1 as UInt8)
      writer.add(reason)
    case .interrupted(let reason):
      writer.addInteger(2 as UInt8)
      writer.add(reason)
    case .released: writer.addInteger(3 as UInt8)
    case .fenced, .expired, .detached: writer.addInteger(4 as UInt8)
    }
    writer.add(summary)
    writer.add(ResourceUsage(cpuMicroseconds: usage?.cpuMicroseconds, peakMemoryBytes: usage?.peakMemoryBytes))
    writer.add(output.map { OutputPiece(number: 0, output: $0) })
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    switch try reader.integer(UInt8.self) {
    case 0: self.init(.finished(try reader.value()))
    case 1: self.init(.aborted(try reader.value()))
    case 2: self.init(.interrupted(try reader.value()))
    case 3: self.init(.released)
    // A node that can report a loss is not lost.
    case 4: self.init(.fenced)
    default: throw MalformedWire("an unknown end of an attempt")
    }
    summary = try reader.value()
    usage = try reader.value(ResourceUsage?.self)
    if let piece = try reader.value(OutputPiece?.self) { (output, unstored) = (piece.output, [piece]) }
  }
}

/// Encodes a report together with the parts that are newer than its own encoding.
package struct TimedReport: Sendable, WireValue {
  package let report: AttemptReport

  package init(_ report: AttemptReport) { self.report = report }

  package func encode(into writer: inout WireWriter) {
    writer.add(report)
    writer.add(report.advice)
    writer.add(report.masked)
    writer.add(report.times)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    var report: AttemptReport = try reader.value()
    report.advice = try reader.value(FailureAdvice?.self)
    report.masked = try reader.value(MaskCounts?.self)
    report.times = try reader.value(OutputTimes?.self)
    self.init(report)
  }
}
