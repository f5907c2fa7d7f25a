import Wire

// Wire encodings of remote workers' requests, which are forwarded to the runner's owner, and of the responses.

extension WorkerName: WireValue {}
extension RenewalState: WireValue {}
extension WorkOutcome.Cause: WireValue {}

extension WorkRequest: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(runner)
    writer.add(worker)
    writer.add(executors.map { $0.sorted() })
    writer.add(limit)
    writer.add(waitMilliseconds)
    // Optional trailing fields, which older nodes ignore.
    if !features.isEmpty || host != nil { writer.addInteger(features.rawValue) }
    if let host { writer.add(host) }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(runner: try reader.value(), worker: try reader.value())
    executors = try reader.value([ExecutorName]?.self).map { Set($0) }
    limit = try reader.value()
    waitMilliseconds = try reader.value()
    if reader.remaining > 0 { features = JobFeatures(rawValue: try reader.integer()) }
    if reader.remaining > 0 { host = try reader.value(NodeRun.self) }
    guard limit > 0, waitMilliseconds >= 0 else { throw MalformedWire("a fetch with an invalid limit or wait") }
  }
}

extension WorkLease: WireValue {
  public func encode(into writer: inout WireWriter) { writer.add(text) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    guard let lease = Self(text: try reader.value()) else { throw MalformedWire("an invalid lease") }
    self = lease
  }
}

extension OutputPiece: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(number)
    writer.add(WireBytes(output.stdout))
    writer.add(WireBytes(output.stderr))
    for count in [output.stdoutDropped, output.stderrDropped, output.stdoutTailBytes, output.stderrTailBytes] {
      writer.add(count)
    }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let number: Int = try reader.value()
    let (stdout, stderr): (WireBytes, WireBytes) = (try reader.value(), try reader.value())
    // In order: `stdoutDropped`, `stderrDropped`, `stdoutTailBytes`, `stderrTailBytes`.
    var counts: [Int] = []
    for _ in 0..<4 { counts.append(try reader.value()) }
    guard number >= 0, counts.allSatisfy({ $0 >= 0 }), counts[2] <= stdout.bytes.count, counts[3] <= stderr.bytes.count
    else { throw MalformedWire("an invalid output piece") }
    self.init(
      number: number,
      output: JobOutput(
        stdout: stdout.bytes, stderr: stderr.bytes, stdoutDropped: counts[0], stderrDropped: counts[1],
        stdoutTailBytes: counts[2], stderrTailBytes: counts[3]))
  }
}

extension WorkOutcome: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(result)
    writer.add(exitStatus.map(Int.init))
    writer.add(cause)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(try reader.value(), exitStatus: try reader.value(Int?.self).map(Int64.init), cause: try reader.value())
  }
}

extension LeasedJob: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(record)
    writer.add(lease)
    writer.add(seconds)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(record: try reader.value(), lease: try reader.value(), seconds: try reader.value())
  }
}
