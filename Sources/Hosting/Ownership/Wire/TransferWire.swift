import Cluster

// The messages of a job transfer between a runner's former owner (giver) and new owner (receiver); see
// `JobTransfer.swift`.

/// A job that a giver offers.
struct OfferedJob: Hashable, Sendable {
  let transfer: TransferID
  var record: JobRecord
}

extension OfferedJob: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(transfer)
    writer.add(record)
    writer.add(record.position.map(Int.init))
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    transfer = try reader.value()
    var record: JobRecord = try reader.value()
    record.position = try reader.value(Int?.self).map(Int64.init)
    guard (record.status == .queued) == (record.position != nil), record.status == .queued || record.status == .created,
      record.position ?? 0 >= 0
    else { throw MalformedWire("a job that cannot be moved") }
    self.record = record
  }
}

/// The work that remains on a runner's former owner.
struct GiverActivity: Hashable, Sendable {
  /// The runner's jobs that run there.
  let running: [JobID]
  /// Whether jobs are waiting there, or in-flight writes may add some.
  let hasBacklog: Bool
}

extension GiverActivity: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(running)
    writer.add(hasBacklog)
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    running = try reader.value()
    hasBacklog = try reader.value()
  }
}

/// The receiver's request for the next batch of jobs.
struct TransferRequest: Hashable, Sendable {
  let runner: RunnerName
  /// The epoch of the receiver's claim.
  let epoch: UInt64
  let receiver: NodeName
  /// Transfers that the giver has committed and the receiver has completed.
  var acknowledged: [TransferID] = []
  /// Unused. It only keeps its place in the encoding.
  var refused: [JobID] = []
  /// The giver's activity as last reported to the receiver. The giver delays its response until it has jobs to offer or
  /// its activity differs from this; `nil` asks for an immediate response.
  var known: GiverActivity?
}

extension TransferRequest: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(runner)
    writer.add(epoch)
    writer.add(receiver)
    writer.add(acknowledged)
    writer.add(refused)
    writer.add(known)
    // Without it, a giver of protocol 9 leaves out `JobRecord.unmetDependencies`.
    writer.add(true)
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    runner = try reader.value()
    epoch = try reader.value()
    receiver = try reader.value()
    acknowledged = try reader.value()
    refused = try reader.value()
    known = try reader.value()
    _ = try reader.value(Bool.self)
  }
}

/// The giver's response to a `TransferRequest`.
struct TransferBatch: Hashable, Sendable {
  /// The first waiting jobs, in order.
  var offers: [OfferedJob]
  let activity: GiverActivity
  /// The history of each offered job, as lines of `JobEvent`.
  var histories: [String] = []
  /// The output of each offered job's attempts; empty if no job has any.
  var pieces: [[AttemptPiece]] = []
}

extension TransferBatch: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(offers)
    writer.add(activity)
    // Optional trailing fields.
    let unmet = offers.map(\.record.unmetDependencies)
    let interruptions = offers.map(\.record.interruptions)
    let hasInterruptions = interruptions.contains { $0 > 0 }
    let hasUnmet = unmet.contains { $0 != nil } || hasInterruptions
    if !histories.isEmpty || !pieces.isEmpty || hasUnmet { writer.add(histories) }
    if !pieces.isEmpty || hasUnmet { writer.add(pieces) }
    if hasUnmet { writer.add(unmet) }
    if hasInterruptions { writer.add(interruptions) }
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    offers = try reader.value()
    activity = try reader.value()
    if reader.remaining > 0 { histories = try reader.value() }
    if reader.remaining > 0 { pieces = try reader.value() }
    let unmet: [[JobID]?] = reader.remaining > 0 ? try reader.value() : []
    let interruptions: [Int] = reader.remaining > 0 ? try reader.value() : []
    guard Set([histories.count, pieces.count, unmet.count, interruptions.count]).isSubset(of: [0, offers.count]) else {
      throw MalformedWire("histories, output or dependencies that do not match the offers")
    }
    for (index, ids) in unmet.enumerated() { offers[index].record.unmetDependencies = ids }
    for (index, count) in interruptions.enumerated() { offers[index].record.interruptions = max(0, count) }
  }
}
