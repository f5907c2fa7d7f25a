import ExactText
import Wire

// Wire encodings of jobs for peer calls.

/// A name is encoded as text. The sender validated it on input, and decoding validates it again.
extension WireValue where Self: Name {
  public func encode(into writer: inout WireWriter) { writer.add(rawValue) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let text: String = try reader.value()
    do { self = try Self(text) } catch { throw MalformedWire("a name \(error.reason)") }
  }
}
extension JobID: WireValue {}
extension RunnerName: WireValue {}
extension QueueName: WireValue {}
extension ExecutorName: WireValue {}
extension NodeName: WireValue {}

/// An enumeration is encoded as its raw string.
extension WireValue where Self: CaseIterable & RawRepresentable<String> {
  public func encode(into writer: inout WireWriter) { writer.add(rawValue) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let word: String = try reader.value()
    guard let value = Self(exactly: word) else {
      throw MalformedWire("an unknown enum case \"\(word.shortened(toBytes: 64))\"")
    }
    self = value
  }
}
extension JobStatus: WireValue {}
extension RunnerState: WireValue {}

extension Timestamp: WireValue {
  public func encode(into writer: inout WireWriter) { writer.addInteger(milliseconds) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(milliseconds: try reader.integer())
  }
}

extension Job: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(id)
    writer.add(callerID)
    writer.add(contextID)
    writer.add(payload)
    writer.add(runner)
    writer.add(executor)
    writer.add(timeoutSeconds)
    writer.addInteger(UInt32(environment.count))
    for (name, value) in environment {
      writer.add(name.rawValue)
      writer.add(value)
    }
    if let columns = attachmentColumns {
      writer.addInteger(Self.attachmentsTag)
      writer.add(columns)
    }
    writer.add(options?.text)
  }

  /// Announces attachments where protocol 5 has the 0 or 1 of an optional, so that it cannot misread such a job.
  private static var attachmentsTag: UInt8 { 2 }

  private static func options(from reader: inout WireReader) throws(MalformedWire) -> JobOptions? {
    switch try reader.integer(UInt8.self) {
    case 0: return nil
    case 1: return JobOptions(text: try reader.value(String.self))
    case attachmentsTag:
      let attachments = JobAttachments(columns: try reader.value())
      return JobOptions(text: try reader.value(String?.self), attachments: attachments)
    default: throw MalformedWire("unknown job options")
    }
  }

  public convenience init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      id: try reader.value(), callerID: try reader.value(), contextID: try reader.value(), payload: try reader.value(),
      runner: try reader.value(), executor: try reader.value(), timeoutSeconds: try reader.value(),
      environment: try Self.environment(from: &reader),
      options: try Self.options(from: &reader))
  }

  private static func environment(from reader: inout WireReader) throws(MalformedWire) -> [VariableName: String] {
    var environment: [VariableName: String] = [:]
    for _ in 0..<(try reader.integer(UInt32.self)) {
      let name = VariableName(trusted: try reader.value())
      environment[name] = try reader.value(String.self)
    }
    return environment
  }
}

extension JobResult: WireValue {
  public func encode(into writer: inout WireWriter) {
    switch self {
    case .success(let text):
      writer.add(true)
      writer.add(text)
    case .error(let text):
      writer.add(false)
      writer.add(text)
    }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self = try reader.value(Bool.self) ? .success(try reader.value()) : .error(try reader.value())
  }
}

/// Omits `process`, which is meaningless on another node, `position`, which `OfferedJob` carries, and
/// `unmetDependencies`, which `Release` carries.
extension JobRecord: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(job)
    writer.add(status)
    writer.add(attempt)
    writer.add(createdAt)
    writer.add(updatedAt)
    writer.add(startedAt)
    writer.add(completedAt)
    writer.add(result)
    writer.add(notBefore)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      job: try reader.value(), status: try reader.value(), attempt: try reader.value(), createdAt: try reader.value(),
      updatedAt: try reader.value(Timestamp.self), startedAt: try reader.value(), completedAt: try reader.value(),
      result: try reader.value(), notBefore: try reader.value())
  }
}

extension JobSummary: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(id)
    writer.add(runner)
    writer.add(status)
    writer.add(createdAt)
    writer.add(startedAt)
    writer.add(completedAt)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      id: try reader.value(), runner: try reader.value(), status: try reader.value(), createdAt: try reader.value(),
      startedAt: try reader.value(), completedAt: try reader.value())
  }
}

extension OutputRequest: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(attempt)
    writer.add(stdout)
    writer.add(stderr)
    writer.add(tail)
    writer.add(limit)
    writer.add(waitMilliseconds)
    // An optional trailing field, which older nodes ignore.
    if let wanted { writer.add(wanted) }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let attempt: Int = try reader.value()
    let (stdout, stderr, tail): (Int?, Int?, Int?) = (try reader.value(), try reader.value(), try reader.value())
    self.init(stdout: stdout, stderr: stderr, limit: try reader.value())
    self.attempt = attempt
    self.tail = tail
    waitMilliseconds = try reader.value()
    if reader.remaining > 0 { wanted = try reader.value(Int.self) }
    guard limit > 0, waitMilliseconds >= 0, [stdout, stderr, tail].allSatisfy({ $0 ?? 0 >= 0 }) else {
      throw MalformedWire("an output request with an invalid offset, limit or wait")
    }
  }
}

extension OutputPart.Stream: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(offset)
    writer.add(WireBytes(bytes))
    writer.add(isAtEnd)
    writer.add(dropped)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    offset = try reader.value()
    bytes = try reader.value(WireBytes.self).bytes
    isAtEnd = try reader.value()
    dropped = try reader.value()
  }
}

extension JobDependent: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(id)
    writer.add(runner)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(id: try reader.value(), runner: try reader.value())
  }
}

extension OutputPart: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(attempt)
    writer.add(isFinal)
    writer.add(stdout)
    writer.add(stderr)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    attempt = try reader.value()
    isFinal = try reader.value()
    stdout = try reader.value()
    stderr = try reader.value()
  }
}

extension JobQuery: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(runner)
    writer.add(runners.map { $0.sorted() })
    writer.add(status)
    writer.add(callerID)
    writer.add(contextID)
    writer.add(createdFrom)
    writer.add(createdBefore)
    writer.add(cursor)
    writer.add(limit)
    writer.add(maximumBytes)
    // Older members do not know `minimumAttempts`. A flag announces it, so queries without it keep their old encoding.
    let flags =
      (minimumAttempts == nil ? 0 : Self.hasMinimumAttempts) | (needsOnlyDependents ? Self.onlyDependents : 0)
    writer.addInteger(parts.rawValue | flags)
    if let minimumAttempts { writer.add(minimumAttempts) }
  }
  /// A flag that shares the byte of `parts`.
  private static var hasMinimumAttempts: UInt8 { 0x80 }
  /// Another, which older members take for an unknown part, and ignore.
  private static var onlyDependents: UInt8 { 0x10 }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init()
    runner = try reader.value()
    runners = try reader.value([RunnerName]?.self).map { Set($0) }
    status = try reader.value()
    callerID = try reader.value()
    contextID = try reader.value()
    createdFrom = try reader.value()
    createdBefore = try reader.value()
    cursor = try reader.value()
    limit = try reader.value()
    maximumBytes = try reader.value()
    let flags = try reader.integer(UInt8.self)
    parts = JobParts(rawValue: flags & ~(Self.hasMinimumAttempts | Self.onlyDependents))
    needsOnlyDependents = flags & Self.onlyDependents != 0
    if flags & Self.hasMinimumAttempts != 0 { minimumAttempts = try reader.value(Int.self) }
    guard limit > 0, runners?.isEmpty != true else { throw MalformedWire("an invalid limit or runner filter") }
  }
}

extension JobPage: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(jobs)
    writer.add(positions)
    writer.add(isLast)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(jobs: try reader.value(), positions: try reader.value(), isLast: try reader.value())
    guard jobs.count == positions.count else { throw MalformedWire("a page without its positions") }
  }
}

extension TransferID: WireValue {
  public func encode(into writer: inout WireWriter) { writer.add(rawValue) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let text: String = try reader.value()
    // An id is 32 lowercase hexadecimal digits.
    guard text.utf8.count == 32, text.utf8.allSatisfy({ (0x30...0x39).contains($0) || (0x61...0x66).contains($0) })
    else { throw MalformedWire("an invalid transfer id") }
    self.init(trusted: text)
  }
}

extension AttemptPiece: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(attempt)
    writer.add(piece)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(attempt: try reader.value(), piece: try reader.value())
  }
}
