import Wire

/// Positive amounts by name: thousandths of `cpus`, bytes of `memory`, and counts of anything else.
package struct ResourceAmounts: Hashable, Sendable {
  package static let cpus = "cpus"
  package static let memory = "memory"
  package static let gpus = "gpus"
  package static let oneCPU = 1000
  /// Keeps the records that hold amounts small.
  package static let maximumNames = 16
  static let maximumAmount = 1 << 50

  private var values: [String: Int]

  package init(_ values: [String: Int] = [:]) { self.values = values.filter { $0.value > 0 } }

  package subscript(name: String) -> Int {
    get { values[name] ?? 0 }
    set { values[name] = newValue > 0 ? newValue : nil }
  }

  package var isEmpty: Bool { values.isEmpty }
  package var milliCPUs: Int { isEmpty ? 0 : self[Self.cpus] }
  /// Rounded up.
  package var wholeCPUs: Int { (milliCPUs + Self.oneCPU - 1) / Self.oneCPU }

  /// `cpus` and `memory` come first.
  package var names: [String] {
    let first = [Self.cpus, Self.memory]
    return first.filter { values[$0] != nil } + values.keys.filter { !first.contains($0) }.sorted()
  }

  package func fits(in other: Self) -> Bool { values.allSatisfy { $0.value <= other[$0.key] } }
  package func without(_ name: String) -> Self { Self(values.filter { $0.key != name }) }
  package func times(_ count: Int) -> Self { Self(values.mapValues { $0 * count }) }
  package func adding(_ other: Self) -> Self { Self(values.merging(other.values) { $0 + $1 }) }
  /// The larger amount of each.
  package func union(_ other: Self) -> Self { Self(values.merging(other.values) { max($0, $1) }) }
  /// The amounts of which `other` has too little.
  package func exceeding(_ other: Self) -> Self { Self(values.filter { $0.value > other[$0.key] }) }

  /// Stops at zero.
  package func subtracting(_ other: Self) -> Self {
    var rest = self
    for (name, amount) in other.values { rest[name] -= amount }
    return rest
  }
}

extension ResourceAmounts: WireValue {
  /// The form in records and peer calls.
  package var stored: String { names.map { "\($0)=\(self[$0])" }.joined(separator: ",") }

  package init(stored: String) {
    self.init()
    for (name, value) in stored.assignments(separatedBy: ",") { self[name] = min(Int(value) ?? 0, Self.maximumAmount) }
  }

  package func encode(into writer: inout WireWriter) { writer.add(stored) }
  package init(from reader: inout WireReader) throws(MalformedWire) { self.init(stored: try reader.value(String.self)) }
}
