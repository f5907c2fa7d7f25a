import Cluster

extension JobDetails: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(record)
    writer.add(history.text())
    writer.add(node)
    writer.add(waiting)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    record = try reader.value()
    history = JobEvent.list(try reader.value())
    node = try reader.value()
    waiting = try reader.value()
  }
}
