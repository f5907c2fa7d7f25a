import Wire

// Wire encodings of job histories and event logs for peer calls.

extension JobEvent: WireValue {
  public func encode(into writer: inout WireWriter) { writer.add(text()) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let text: String = try reader.value()
    guard let event = JobEvent.list(text).first else { throw MalformedWire("an invalid job event") }
    self = event
  }
}

extension JobEvent.Kind: WireValue {}

extension LogPlace: WireValue {
  public func encode(into writer: inout WireWriter) {
    switch self {
    case .end: writer.addInteger(0 as UInt8)
    case .after(let position):
      writer.addInteger(1 as UInt8)
      writer.addInteger(position)
    case .since(let time):
      writer.addInteger(2 as UInt8)
      writer.add(time)
    }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    switch try reader.integer(UInt8.self) {
    case 0: self = .end
    case 1: self = .after(try reader.integer())
    case 2: self = .since(try reader.value())
    default: throw MalformedWire("an invalid log position")
    }
  }
}

extension LogRequest: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(node)
    writer.add(place)
    writer.add(filter.kinds.map { $0.sorted { $0.rawValue < $1.rawValue } })
    writer.add(filter.job)
    writer.add(filter.runners.map { $0.sorted() })
    writer.add(filter.callerID)
    writer.add(limit)
    writer.add(waitMilliseconds)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    node = try reader.value()
    place = try reader.value()
    filter = EventFilter()
    filter.kinds = try reader.value([JobEvent.Kind]?.self).map { Set($0) }
    filter.job = try reader.value()
    filter.runners = try reader.value([RunnerName]?.self).map { Set($0) }
    filter.callerID = try reader.value()
    limit = try reader.value()
    waitMilliseconds = try reader.value()
    guard limit > 0, waitMilliseconds >= 0 else { throw MalformedWire("a log request with an invalid limit or wait") }
  }
}

extension LoggedEvent: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.addInteger(position)
    writer.add(job)
    writer.add(runner)
    writer.add(callerID)
    writer.add(event)
    writer.add(trace?.text)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      position: try reader.integer(), job: try reader.value(), runner: try reader.value(), callerID: try reader.value(),
      event: try reader.value(), trace: try reader.value(String?.self).flatMap(TraceContext.init))
  }
}

extension LogPage: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(events)
    writer.addInteger(last)
    writer.add(isFull)
    writer.add(oldest.map(Int.init))
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      events: try reader.value(), last: try reader.integer(), isFull: try reader.value(),
      oldest: try reader.value(Int?.self).map(Int64.init))
  }
}
