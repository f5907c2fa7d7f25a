import Cluster

/// A page of a service's log from several nodes.
package struct MergedServiceLog: Sendable {
  /// In the order of their times. The lines of one node keep their order.
  package private(set) var lines: [(node: NodeName, line: ServiceLogLine)] = []
  /// Where to continue on each node.
  package private(set) var next: [NodeName: Int]
  /// Output that was rotated away before it was read.
  package private(set) var skippedBytes = 0
  /// Output that the nodes could not write since they started.
  package private(set) var droppedBytes = 0
  /// Where the tail begins on the nodes that returned only its end.
  package private(set) var truncated: [NodeName: Int] = [:]
  package let unreachable: [NodeName]

  package init(_ pages: [NodeLogPage], after cursor: [NodeName: Int]?, tail: Int, unreachable: [NodeName]) {
    next = cursor ?? [:]
    self.unreachable = unreachable
    var timed: [(time: Int64, node: NodeName, line: ServiceLogLine)] = []
    for page in pages {
      next[page.node] = page.next
      truncated[page.node] = page.tailStart
      skippedBytes += page.skippedBytes
      droppedBytes += page.droppedBytes
      var time = Int64.min
      for line in page.lines {
        // A clock may have been set back.
        time = max(time, line.unixMilliseconds)
        timed.append((time, page.node, line))
      }
    }
    timed.sort { $0.time < $1.time }
    lines = timed.suffix(cursor == nil ? tail : timed.count).map { (node: $0.node, line: $0.line) }
  }
}

/// A page of a service's log on one node.
package struct NodeLogPage: Sendable {
  let node: NodeName
  var lines: [ServiceLogLine] = []
  var next = 0
  var skippedBytes = 0
  var droppedBytes = 0
  var tailStart: Int?
}

extension NodeLogPage: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(node)
    for number in [next, skippedBytes, droppedBytes] { writer.add(number) }
    writer.add(tailStart)
    writer.addInteger(UInt32(lines.count))
    for line in lines {
      writer.addInteger(line.unixMilliseconds)
      writer.add(line.replica)
      writer.add(line.stream.rawValue)
      writer.add(line.text)
    }
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    node = try reader.value()
    next = try reader.value()
    skippedBytes = try reader.value()
    droppedBytes = try reader.value()
    tailStart = try reader.value(Int?.self)
    let count = try reader.integer(UInt32.self)
    for _ in 0..<count {
      let time = try reader.integer(Int64.self)
      let replica = try reader.value(Int.self)
      let stream = ServiceLogLine.Stream(rawValue: try reader.value(String.self)) ?? .event
      lines.append(ServiceLogLine(unixMilliseconds: time, replica: replica, stream: stream, text: try reader.value()))
    }
  }
}
