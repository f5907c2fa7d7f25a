import Wire

// Wire encodings of runners for peer calls.

extension RunnerStatus: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(name)
    writer.add(queue)
    writer.add(node)
    writer.add(state)
    writer.add(epoch)
    for count in [concurrency, queued, running] { writer.add(count) }
    writer.add(ended)
    writer.add(waitingSince)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      name: try reader.value(), queue: try reader.value(), node: try reader.value(), state: try reader.value(),
      epoch: try reader.value(), concurrency: try reader.value(), queued: try reader.value(),
      running: try reader.value(), ended: try reader.value(), waitingSince: try reader.value())
  }
}

extension RegisteredRunner: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(name)
    writer.add(queue)
    writer.add(isStopped)
    writer.add(epoch)
    writer.add(newOwner)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      name: try reader.value(), queue: try reader.value(), isStopped: try reader.value(), epoch: try reader.value(),
      newOwner: try reader.value())
  }
}
