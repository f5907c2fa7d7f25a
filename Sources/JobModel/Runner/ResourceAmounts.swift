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

  // Apart from the others, so that common sizes are compared without hashing or allocating.
  package private(set) var milliCPUs = 0
  private var memoryBytes = 0
  private var others: [String: Int] = [:]

  package init(_ values: [String: Int] = [:]) { for (name, amount) in values { self[name] = amount } }

  package subscript(name: String) -> Int {
    get { name == Self.cpus ? milliCPUs : name == Self.memory ? memoryBytes : others[name] ?? 0 }
    set {
      switch name {
      case Self.cpus: milliCPUs = max(newValue, 0)
      case Self.memory: memoryBytes = max(newValue, 0)
      default: others[name] = newValue > 0 ? newValue : nil
      }
    }
  }

  package var isEmpty: Bool { milliCPUs == 0 && memoryBytes == 0 && others.isEmpty }
  /// Rounded up.
  package var wholeCPUs: Int { (milliCPUs + Self.oneCPU - 1) / Self.oneCPU }

  /// `cpus` and `memory` come first.
  package var names: [String] { [Self.cpus, Self.memory].filter { self[$0] > 0 } + others.keys.sorted() }

  package func fits(in other: Self) -> Bool {
    milliCPUs <= other.milliCPUs && memoryBytes <= other.memoryBytes
      && (others.isEmpty || others.allSatisfy { $0.value <= other[$0.key] })
  }

  package func without(_ name: String) -> Self {
    var rest = self
    rest[name] = 0
    return rest
  }

  /// All but `cpus` and `memory`.
  package var named: Self { without(Self.cpus).without(Self.memory) }

  package func times(_ count: Int) -> Self { combined(with: self) { amount, _ in amount * count } }
  package func adding(_ other: Self) -> Self { combined(with: other, by: +) }
  /// The larger amount of each.
  package func union(_ other: Self) -> Self { combined(with: other, by: max) }
  /// The amounts of which `other` has too little.
  package func exceeding(_ other: Self) -> Self { combined(with: other) { $0 > $1 ? $0 : 0 } }
  /// Stops at zero.
  package func subtracting(_ other: Self) -> Self { combined(with: other, by: -) }

  /// - Parameter combine: must keep an amount that it combines with zero.
  private func combined(with other: Self, by combine: (Int, Int) -> Int) -> Self {
    var result = self
    result.milliCPUs = max(combine(milliCPUs, other.milliCPUs), 0)
    result.memoryBytes = max(combine(memoryBytes, other.memoryBytes), 0)
    if other.others.isEmpty { return result }
    for (name, amount) in other.others { result[name] = combine(self[name], amount) }
    return result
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
