/// The output of one service that waits for the disk, and the count of what never got there.
struct LogBacklog {
  private var chunks: [LogChunk] = []
  private(set) var cost = 0
  private(set) var droppedBytes = 0
  /// How many of `droppedBytes` the log mentions.
  private var reportedBytes = 0
  /// How many chunks were ever added, and how many of them are known to be written or dropped.
  private(set) var added = 0
  private(set) var settled = 0

  struct Batch: Sendable {
    let chunks: [LogChunk]
    /// The size of the first chunk if that reports dropped output, and otherwise 0.
    fileprivate let noticeBytes: Int
    fileprivate let reportedBytes: Int
    fileprivate let end: Int
  }

  mutating func add(_ chunk: LogChunk) {
    chunks.append(chunk)
    cost += chunk.cost
    added += 1
  }

  /// Drops the oldest output, since the newest lines explain a crash. The last chunk always stays.
  mutating func shed(cost excess: Int) {
    let dropped = removeFirst(cost: excess, keeping: 1)
    for chunk in dropped { droppedBytes += chunk.lines.count }
  }

  mutating func takeBatch() -> Batch? {
    var taken = removeFirst(cost: LogFiles.blockBytes, keeping: 0)
    guard let first = taken.first else { return nil }
    var notice: [UInt8] = []
    if droppedBytes > reportedBytes {
      notice = Array("dropped \(droppedBytes - reportedBytes) bytes of output: the disk was full or too slow\n".utf8)
      taken.insert(LogChunk(time: first.time, replica: first.replica, stream: .event, lines: notice), at: 0)
    }
    return Batch(chunks: taken, noticeBytes: notice.count, reportedBytes: droppedBytes, end: added - chunks.count)
  }

  mutating func settle(_ batch: Batch, writtenBytes: Int) {
    if writtenBytes > 0 { reportedBytes = batch.reportedBytes }
    let total: Int = batch.chunks.reduce(0) { $0 + $1.lines.count }
    droppedBytes += total - max(writtenBytes, batch.noticeBytes)
    settled = batch.end
  }

  private mutating func removeFirst(cost wanted: Int, keeping: Int) -> [LogChunk] {
    var (count, freed) = (0, 0)
    while count < chunks.count - keeping, freed < wanted {
      freed += chunks[count].cost
      count += 1
    }
    cost -= freed
    defer { chunks = Array(chunks[count...]) }
    return Array(chunks[..<count])
  }
}
