import Wire

/// What was measured during one attempt. A worker may report any figure without the others.
package struct ResourceUsage: Hashable, Sendable {
  /// User and system time of all its processes.
  package let cpuMicroseconds: Int?
  /// The peak resident size of its largest process.
  package let peakMemoryBytes: Int?
  /// Not part of the wire encoding, which is older.
  package var masked: MaskCounts? { rareMasked.value }
  private let rareMasked: Rare<MaskCounts>

  /// Fails if nothing is known.
  package init?(cpuMicroseconds: Int?, peakMemoryBytes: Int?, masked: MaskCounts? = nil) {
    if cpuMicroseconds == nil, peakMemoryBytes == nil, masked == nil { return nil }
    rareMasked = Rare(masked)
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
