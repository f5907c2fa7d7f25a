/// The numbers of the job leases whose results a node has spooled, as its lifelines carry them: eight bytes for each new
/// number, and a zero once none is left. They arrive before the lifeline's end, however late both are read.
struct HeldResults {
  private(set) var leases: Set<UInt64> = []
  private var partial: [UInt8] = []

  static func encode(_ numbers: Set<UInt64>) -> [UInt8] {
    numbers.flatMap { withUnsafeBytes(of: $0.littleEndian, Array.init) }
  }

  /// Returns what to send.
  mutating func change(to new: Set<UInt64>) -> [UInt8] {
    defer { leases = new }
    return Self.encode(new.isEmpty && !leases.isEmpty ? [0] : new.subtracting(leases))
  }

  mutating func receive(_ bytes: some Sequence<UInt8>) {
    for byte in bytes {
      partial.append(byte)
      guard partial.count == 8 else { continue }
      let number = UInt64(littleEndian: partial.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) })
      if number == 0 { leases = [] } else { leases.insert(number) }
      partial = []
    }
  }
}
