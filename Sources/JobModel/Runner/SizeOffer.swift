import Wire

/// The sizes of the jobs that a cluster runner has for one node.
package struct SizeOffer: Sendable {
  /// Bounds the work for each start. Further sizes wait until these are used up.
  package static let maximumSizes = 64

  /// In the order of their first jobs.
  package var sizes: [ResourceAmounts]
  /// The size for which the node is to keep resources as they become free.
  package var reserved: ResourceAmounts?

  package init(_ sizes: [ResourceAmounts] = [], reserved: ResourceAmounts? = nil) {
    (self.sizes, self.reserved) = (sizes, reserved)
  }

  /// The sizes that may use what is reserved, because their jobs come first.
  package var passing: [ResourceAmounts] { reserved == nil ? [] : Array(sizes.prefix { $0 != reserved }) }

  /// The size, if the node has nothing to choose or reserve.
  package var onlySize: ResourceAmounts? { sizes.count == 1 && reserved == nil ? sizes[0] : nil }

  /// Whether no job declares resources.
  package var isPlain: Bool { sizes.allSatisfy(\.isEmpty) }

  /// A node that has room for any size has room for one of these.
  package var smallest: [ResourceAmounts] {
    // A job that declares no CPUs counts as one, so it may be the larger.
    func isWithin(_ a: ResourceAmounts, _ b: ResourceAmounts) -> Bool {
      (a.milliCPUs == 0) == (b.milliCPUs == 0) && a.fits(in: b)
    }
    var found: [ResourceAmounts] = []
    for size in sizes where !found.contains(where: { isWithin($0, size) }) {
      found.removeAll { isWithin(size, $0) }
      found.append(size)
    }
    return found + passing + (reserved.map { [$0] } ?? [])
  }

  package func reservesLike(_ other: SizeOffer) -> Bool { reserved == other.reserved && passing == other.passing }

  /// Whether a node that knows `other` could miss a job, or reserve wrongly.
  package func adds(to other: SizeOffer) -> Bool { !reservesLike(other) || !sizes.allSatisfy(other.sizes.contains) }

  /// Disregards the order of the sizes, which changes with every start.
  package func differs(from other: SizeOffer) -> Bool { sizes.count != other.sizes.count || adds(to: other) }
}

extension SizeOffer: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(sizes)
    writer.add(reserved)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(try reader.value(), reserved: try reader.value(ResourceAmounts?.self))
    guard sizes.count <= Self.maximumSizes else { throw MalformedWire("an offer of too many sizes") }
  }
}
