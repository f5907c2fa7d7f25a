/// The reproducible source of all randomness in the protocol: SplitMix64 (Steele, Lea and Flood, "Fast splittable
/// pseudorandom number generators", 2014). It is not cryptographically secure.
public struct SeededGenerator: RandomNumberGenerator, Sendable {
  private var state: UInt64
  /// Creates a generator. Equal seeds produce equal sequences.
  public init(seed: UInt64) { state = seed }

  public mutating func next() -> UInt64 {
    state &+= 0x9E37_79B9_7F4A_7C15
    return Self.mix(state)
  }

  /// The SplitMix64 finalizer, in which every input bit affects every output bit.
  static func mix(_ value: UInt64) -> UInt64 {
    var z = value
    z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
    z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
    return z ^ (z >> 31)
  }

  /// Up to `count` different elements, at random.
  mutating func choose<Element: Equatable>(_ count: Int, of elements: [Element]) -> [Element] {
    // Shuffle a short list. In a long one, random draws rarely repeat and are cheaper.
    guard elements.count > 4 * count else { return Array(elements.shuffled(using: &self).prefix(count)) }
    var chosen: [Element] = []
    while chosen.count < count {
      let element = elements[Int.random(in: 0..<elements.count, using: &self)]
      if !chosen.contains(element) { chosen.append(element) }
    }
    return chosen
  }
}
