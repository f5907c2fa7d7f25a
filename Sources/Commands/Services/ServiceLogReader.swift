import JSONRPC
import Terminal

/// Reads a service's log from several nodes in the order of time, with one page of each in memory.
struct ServiceLogReader {
  private struct NodeLog {
    let node: String
    /// The lines that were read, but not yet returned.
    var lines: ArraySlice<JSON>
    var position: Int64
    var end: Int64
  }

  private var logs: [NodeLog]
  private let page: JSON
  private let filter: JSONObject
  private let since: String?
  private let connection: NodeConnection

  /// Reads the lines of a response, and those that did not fit in it.
  /// - Parameters:
  ///   - filter: the parameters of its call.
  ///   - isWhole: whether to read each log from its start instead.
  ///   - since: the earliest time of interest, for the warning about rotation.
  init(_ page: JSON, _ filter: JSONObject, isWhole: Bool = false, since: String? = nil, on connection: NodeConnection) {
    (self.page, self.filter, self.since, self.connection) = (page, filter, since, connection)
    let lines = Dictionary(grouping: page["lines"]?.elements ?? []) { $0[cell: "node"] }
    logs = (page["cursor"]?.objectValue?.members ?? []).map { node, cursor in
      let (start, end) = (isWhole ? 0 : page["truncated"]?[node]?.intValue, cursor.intValue ?? 0)
      return NodeLog(
        node: node, lines: start == nil ? lines[node, default: []][...] : [], position: start ?? end, end: end)
    }
  }

  /// Where to continue once `next` has returned `nil`.
  var cursor: JSON { .object(JSONObject(members: logs.map { ($0.node, .int($0.position)) })) }

  /// Returns the next lines; `nil` at the end. Each node's lines keep their order, even if its clock was set back.
  mutating func next() async throws -> [JSON]? {
    for index in logs.indices {
      while logs[index].lines.isEmpty, logs[index].position < logs[index].end { try await read(index) }
    }
    var times = logs.map { $0.lines.first?[cell: "time"] }
    var merged: [JSON] = []
    while let index = times.indices.filter({ times[$0] != nil }).min(by: { times[$0] ?? "" < times[$1] ?? "" }) {
      merged.append(logs[index].lines.removeFirst())
      times[index] = logs[index].lines.first?[cell: "time"]
      if times[index] == nil, logs[index].position < logs[index].end { break }
    }
    return merged.isEmpty ? nil : merged
  }

  private mutating func read(_ index: Int) async throws {
    let (node, position) = (logs[index].node, logs[index].position)
    var params = filter
    (params["node"], params["cursor"]) = (.string(node), .object([node: .int(position)]))
    var next = try await connection.poll("service.logs", .object(params)).objectValue ?? JSONObject()
    let lines = next["lines"]?.elements ?? []
    if position == 0, exchange(&next["skipped_bytes"], with: nil)?.intValue ?? 0 > 0 {
      warnOfRotation(on: node, before: lines.first?[cell: "time"])
    }
    Self.warnOfGaps(in: .object(next), after: page)
    let cursor = next["cursor"]?[node]?.intValue ?? position
    (logs[index].lines, logs[index].position) = (lines[...], cursor)
    // The node is unreachable, or its log was deleted.
    if cursor <= position { logs[index].end = cursor }
  }

  private func warnOfRotation(on node: String, before oldest: String?) {
    if let since, let oldest, oldest < since { return }
    let lines = oldest.map { "lines before \($0)" } ?? "oldest lines"
    StandardStreams.error("warning: the \(lines) were rotated away on node \(node)\n")
  }

  static func warnOfGaps(in page: JSON, after earlier: JSON) {
    let known = earlier["unreachable"]?.elements ?? []
    for member in page["unreachable"]?.elements ?? [] where !known.contains(member) {
      StandardStreams.error("warning: node \(member.cell) is unreachable, so its lines are missing\n")
    }
    if let skipped = page["skipped_bytes"]?.intValue, skipped > 0 {
      StandardStreams.error("warning: \(skipped) bytes were rotated away before they were read\n")
    }
    if let dropped = page["dropped_bytes"]?.intValue, dropped > (earlier["dropped_bytes"]?.intValue ?? 0) {
      StandardStreams.error("warning: \(dropped) bytes of output could not be written so far\n")
    }
  }
}
