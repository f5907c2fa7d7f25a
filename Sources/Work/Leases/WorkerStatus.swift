import Cluster

/// A remote worker of one runner.
package struct WorkerStatus: Sendable {
  package struct ID: Hashable, Sendable {
    package let runner: RunnerName
    package let name: WorkerName
  }

  package let id: ID
  /// The node that has heard from it last.
  package let node: NodeName
  /// Whether the node has seen a fetch, which is the only call that names executors.
  package var hasFetched = false
  /// `nil` for any.
  package var executors: [ExecutorName]?
  package var running: [JobID] = []
  /// Whether it is waiting for jobs, or is likely to ask again soon.
  package var isConnected = false
  /// The time since its last contact; 0 during a long poll.
  package var silentMilliseconds = 0

  /// Combines what two nodes know about the same worker.
  package func merging(_ other: WorkerStatus) -> WorkerStatus {
    guard silentMilliseconds <= other.silentMilliseconds else { return other.merging(self) }
    var merged = self
    merged.running = Set(running + other.running).sorted()
    if !hasFetched { (merged.hasFetched, merged.executors) = (other.hasFetched, other.executors) }
    return merged
  }
}

extension WorkerStatus: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(id.runner)
    writer.add(id.name)
    writer.add(node)
    writer.add(hasFetched)
    writer.add(executors)
    writer.add(running)
    writer.add(isConnected)
    writer.add(silentMilliseconds)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      id: ID(runner: try reader.value(), name: try reader.value()), node: try reader.value(),
      hasFetched: try reader.value(), executors: try reader.value(), running: try reader.value(),
      isConnected: try reader.value(), silentMilliseconds: try reader.value())
    guard (0...1 << 40).contains(silentMilliseconds) else { throw MalformedWire("an invalid time since a contact") }
  }
}
