import Cluster
import ExactText

/// Where a list of the jobs of several stores continues.
///
/// A job that moves to another store keeps its creation time, but not its sequence number. So the positions of all
/// stores advance together in time, and the jobs of the latest millisecond are remembered by the hashes of their ids.
struct JobListCursor: Sendable {
  private var positions: [NodeName: JobCursor] = [:]
  /// The creation time of the oldest job listed.
  private(set) var time: Timestamp?
  /// The listed jobs that were created at `time`; empty if they are too many or unknown.
  private var listed: [UInt64] = []

  /// Bounds the cursor's length. Beyond it, sequence numbers alone order the jobs of one millisecond.
  static let maximumListed = 512

  /// Parses pairs of node name and position. The first pair holds `time` and `listed` under a repeated name.
  /// - Throws: `invalidCursor`.
  init(_ text: String?) throws(SupervisorError) {
    guard let text else { return }
    let invalid = SupervisorError.store(.invalidCursor(text))
    guard let bytes = [UInt8](hexadecimal: text), let fields = try? [String](wireBytes: bytes), fields.count >= 4,
      fields.count.isMultiple(of: 2), fields[0].isExactly(fields[2])
    else { throw invalid }
    for index in stride(from: 2, to: fields.count, by: 2) {
      guard let node = try? NodeName(fields[index]), let position = try? JobCursor(fields[index + 1]) else {
        throw invalid
      }
      positions[node] = position
    }
    let words = fields[1].utf8.split(separator: UInt8(ascii: " "), maxSplits: Self.maximumListed)
    let numbers = words.compactMap { UInt64(Substring($0), radix: 36) }
    guard numbers.count == words.count, numbers.first ?? 0 < UInt64(Timestamp.cursorMilliseconds.upperBound) else {
      throw invalid
    }
    (time, listed) = (numbers.first.map { Timestamp(milliseconds: Int64($0)) }, Array(numbers.dropFirst()))
  }

  var text: String {
    let pairs = positions.sorted { $0.key < $1.key }.flatMap { [$0.key.rawValue, $0.value.text] }
    let numbers = time.map { [UInt64(clamping: $0.milliseconds)] + listed } ?? []
    let head = [pairs.first ?? "", numbers.map { String($0, radix: 36) }.joined(separator: " ")]
    return (head + pairs).wireBytes.hexadecimal
  }

  /// Gives each node a position. One that is unreachable keeps it, so that its jobs are listed if it returns.
  mutating func cover(_ nodes: [NodeName]) {
    let start = time ?? Timestamp(milliseconds: Timestamp.cursorMilliseconds.upperBound - 1)
    for node in nodes where positions[node] == nil { positions[node] = JobCursor(createdAt: start, seq: .max) }
  }

  subscript(node: NodeName) -> String? { positions[node]?.text }

  var listedCount: Int { listed.count }

  func hasListed(_ record: JobRecord) -> Bool { record.createdAt == time && listed.contains(Self.hash(record)) }

  /// Moves to before the first job of `node` that was not listed, which may have arrived behind the position.
  /// - Parameter page: the node's first jobs of those created at `time`.
  mutating func rewind(_ node: NodeName, in page: JobPage) {
    guard let time, positions[node]?.createdAt == time else { return }
    let passed = page.positions.prefix(page.jobs.prefix(while: hasListed).count)
    positions[node] = passed.last.flatMap { try? JobCursor($0) } ?? JobCursor(createdAt: time, seq: .max)
  }

  /// Moves past a job of `node`, which is the newest that remains on any of `nodes`.
  /// - Parameter capacity: how many jobs of one millisecond to remember.
  mutating func pass(
    _ record: JobRecord, at position: String, of node: NodeName, among nodes: [NodeName], capacity: Int
  ) {
    let created = record.createdAt
    for other in nodes where positions[other].map({ $0.createdAt > created }) ?? true {
      positions[other] = JobCursor(createdAt: created, seq: .max)
    }
    positions[node] = try? JobCursor(position)
    if time.map({ created < $0 }) ?? true {
      (time, listed) = (created, [Self.hash(record)])
    } else if created == time, !listed.isEmpty, !hasListed(record) {
      listed = listed.count < min(capacity, Self.maximumListed) ? listed + [Self.hash(record)] : []
    }
  }

  private static func hash(_ record: JobRecord) -> UInt64 {
    // FNV-1a, because every node must compute the same value.
    record.job.id.rawValue.utf8.reduce(0xcbf2_9ce4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
  }
}
