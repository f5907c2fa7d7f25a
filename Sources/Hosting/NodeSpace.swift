import Cluster
import Synchronization

/// The size of a node's store, and the space on its disk.
package struct NodeSpace: Sendable {
  package let node: NodeName
  package let store: StoreSpace
  /// The file system of an embedded store, or else that of the data directory.
  package let volume: Volume?

  package func problems(isShared: Bool) -> [Problem] {
    func problem(_ subject: String, _ cause: String, _ remedy: String) -> Problem {
      Problem(.diskLow, subject: subject, cause: cause, remedy: remedy)
    }
    let shrink = "free some space, delete finished jobs, or set retention.max_bytes"
    var problems = isShared && store.isFull ? [problem("database", "the database server's disk is full", shrink)] : []
    guard let volume else { return problems }
    let left = "\(sizeText(volume.free)) of \(sizeText(volume.total)) is free"
    if store.isFull, !isShared {
      problems.append(problem(node.rawValue, "\(left), so the node refuses new work", shrink))
    } else if volume.free < min(volume.total / 5, 1 << 30) {
      // Workspaces cannot use the room within the store's file.
      let compact = "stop the node and run `store compact`, which frees \(sizeText(store.reusableBytes))"
      let remedy = store.reusableBytes > max(volume.free, 1 << 20) ? compact : shrink
      problems.append(problem(node.rawValue, left, isShared ? "free some space for the data directory" : remedy))
    }
    return problems
  }
}

extension NodeSpace: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(node)
    writer.add(store.bytes)
    writer.add(store.reusableBytes)
    writer.add(store.isFull)
    writer.add(volume?.free ?? 0)
    writer.add(volume?.total ?? 0)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    node = try reader.value()
    let bytes = try reader.value(Int?.self)
    store = StoreSpace(bytes: bytes, reusableBytes: try reader.value(), isFull: try reader.value())
    let (free, total): (Int, Int) = (try reader.value(), try reader.value())
    volume = total > 0 ? Volume(free: free, total: total) : nil
  }
}

/// The latest measurement of a node's disk.
package final class VolumeGauge: Sendable {
  private let latest = Mutex<Volume?>(nil)

  package var volume: Volume? { latest.withLock { $0 } }

  /// May block.
  package func measure(_ path: String) {
    let volume = Volume(at: path)
    latest.withLock { $0 = volume }
  }
}

extension NodeCore {
  package func ownSpace() async -> NodeSpace { NodeSpace(node: node, store: await store.space(), volume: disk.volume) }
}
