import Supervisor

/// The file of a cluster's export, produced as a client reads it. The latest chunk can be read again.
final class ExportStream {
  private let snapshot: ClusterSnapshot
  private var writer: ExportWriter?
  /// The bytes from `offset` that have been produced.
  private var buffer: ArraySlice<UInt8> = []
  private var offset = 0

  init(_ snapshot: ClusterSnapshot) { self.snapshot = snapshot }

  /// Returns at least one character. After an error, the stream must be closed.
  func read(from start: Int, maximumBytes: Int) async throws(SupervisorError) -> ExportChunk {
    guard (offset...offset + buffer.count).contains(start) else {
      throw .nodeUnavailable(nil, "the cursor is not the export's latest; start the export again")
    }
    buffer = buffer.dropFirst(start - offset)
    offset = start
    if writer == nil { try await snapshot.take() }
    let writer = writer ?? ExportWriter(snapshot)
    self.writer = writer
    try await snapshot.keep()
    while buffer.isEmpty, !writer.isComplete { buffer = try await writer.next()[...] }
    if writer.isComplete { await close() }
    var end = buffer.prefix(max(1, maximumBytes)).endIndex
    // Include the continuation bytes of the last character.
    while end < buffer.endIndex, buffer[end] & 0xC0 == 0x80 { end += 1 }
    return ExportChunk(
      text: String(decoding: buffer[..<end], as: UTF8.self), isLast: writer.isComplete && end == buffer.endIndex,
      jobs: writer.jobCount, runners: writer.runnerCount)
  }

  func close() async { await snapshot.close() }
}
