import Cluster

/// A node's response to the second part of the check, in which it holds the connections that its copy will need.
package struct MoveTrial: Sendable {
  /// Takes the connection string and the number of connections to hold; 0 closes them.
  package typealias Handler = @Sendable (String, Int) async throws(SupervisorError) -> MoveTrial

  /// Why it could not open them all.
  package var shortage: String?
  /// The size of its data, and its `retention.max_bytes`.
  package var bytes: Int?
  package var retainedBytes: Int?

  package init() {}
}

extension MoveTrial: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: shortage, bytes, retainedBytes) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (shortage, bytes, retainedBytes) = try reader.values()
  }
}
