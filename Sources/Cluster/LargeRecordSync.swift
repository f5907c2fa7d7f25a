import Gossip

/// The second half of a push-pull. Large records are compared by their IDs, so that only those that differ travel.
struct LargeRecordSync {
  struct Response: WireValue {
    /// The responder's records that the request does not list.
    let records: [Record]
    /// The listed IDs that the responder lacks.
    let wanted: [String]
  }

  private var byID: [String: Record] = [:]

  init(_ records: [Record]) {
    for record in records { if let id = record.largeID { byID[id] = record } }
  }

  var ids: [String] { Array(byID.keys) }

  func records(_ ids: some Sequence<String>) -> [Record] { ids.compactMap { byID[$0] } }

  func response(to ids: [String]) -> Response {
    Response(records: records(Set(byID.keys).subtracting(ids)), wanted: ids.filter { byID[$0] == nil })
  }
}

extension LargeRecordSync.Response {
  func encode(into writer: inout WireWriter) {
    writer.add(WireBytes(Record.encoded(records)))
    writer.add(wanted)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    let encoded: WireBytes = try reader.value()
    guard let records = try? Record.decode(encoded.bytes) else { throw MalformedWire("invalid records") }
    self.init(records: records, wanted: try reader.value())
  }
}
