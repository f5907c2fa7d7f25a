import Cluster

/// A job that runs on a peer or remote worker, and that a stopping giver offers together with its lease.
struct LeasedOffer: Sendable {
  let transfer: TransferID
  let record: JobRecord
  let history: String
  let pieces: [AttemptPiece]
  /// The id of the set with its artifacts, if it has uploaded them already.
  let artifacts: String?
  /// For how long it has run, by the giver's clock.
  let milliseconds: Int
}

extension LeasedOffer: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(transfer)
    writer.add(record)
    writer.add(record.lease?.text ?? "")
    writer.add(record.position.map { Int($0) })
    writer.add(record.unmetDependencies)
    writer.add(record.interruptions)
    writer.add(history)
    writer.add(pieces)
    writer.add(artifacts)
    writer.add(milliseconds)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    let transfer: TransferID = try reader.value()
    var record: JobRecord = try reader.value()
    record.lease = JobLease(text: try reader.value(String.self))
    record.position = try reader.value(Int?.self).map { Int64($0) }
    record.unmetDependencies = try reader.value([JobID]?.self)
    record.interruptions = max(0, try reader.value(Int.self))
    self.init(
      transfer: transfer, record: record, history: try reader.value(), pieces: try reader.value(),
      artifacts: try reader.value(), milliseconds: try reader.value())
    guard record.status == .running, record.lease != nil, record.position ?? 0 >= 0, milliseconds >= 0 else {
      throw MalformedWire("a leased job that cannot be moved")
    }
  }
}

/// A `TransferBatch` for a receiver that can resume leases.
struct TransferOffer: Sendable {
  var leased: [LeasedOffer] = []
  let waiting: TransferBatch
}

extension TransferOffer: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(leased)
    writer.add(waiting)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(leased: try reader.value(), waiting: try reader.value())
  }
}
