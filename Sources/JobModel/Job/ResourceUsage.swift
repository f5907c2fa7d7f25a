import Cluster

/// What one attempt consumed. A worker may report either figure without the other.
package struct ResourceUsage: Hashable, Sendable {
  /// User and system time of all its processes.
  package let cpuMicroseconds: Int?
  /// The peak resident size of its largest process.
  package let peakMemoryBytes: Int?

  /// Fails if neither is known.
  package init?(cpuMicroseconds: Int?, peakMemoryBytes: Int?) {
    if cpuMicroseconds == nil, peakMemoryBytes == nil { return nil }
    self.cpuMicroseconds = cpuMicroseconds
    self.peakMemoryBytes = peakMemoryBytes
  }

  package var cpuSeconds: Double? { cpuMicroseconds.map { Double($0) / 1e6 } }
}

extension ResourceUsage: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(cpuMicroseconds)
    writer.add(peakMemoryBytes)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard let usage = Self(cpuMicroseconds: try reader.value(Int?.self), peakMemoryBytes: try reader.value(Int?.self))
    else { throw MalformedWire("an empty resource usage") }
    self = usage
  }
}
