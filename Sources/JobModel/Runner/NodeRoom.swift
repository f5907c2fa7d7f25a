import Wire

/// How much of a node jobs can have.
package struct NodeRoom: Sendable {
  /// What its services leave.
  package let attainable: ResourceAmounts
  package let free: ResourceAmounts

  package init(attainable: ResourceAmounts, free: ResourceAmounts) { (self.attainable, self.free) = (attainable, free) }

  /// Whether a size needs more of a named resource than is free.
  package func lacksNamed(for size: ResourceAmounts) -> Bool { !size.named.fits(in: free) }

  /// Sums the shares of a size that are not free; 0 if it fits now.
  package func shortfall(for size: ResourceAmounts) -> Double {
    let lacking = size.subtracting(free)
    return lacking.names.reduce(0) { $0 + Double(lacking[$1]) / Double(size[$1]) }
  }
}

extension NodeRoom: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(attainable)
    writer.add(free)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(attainable: try reader.value(), free: try reader.value())
  }
}
