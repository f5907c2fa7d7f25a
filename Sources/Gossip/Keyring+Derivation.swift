import COpenSSL

// The cluster keys are never used directly. Each purpose has its own derived keys, so that compromising one reveals
// nothing about the others.

extension Keyring {
  /// The number of keys in the ring, which are indexed from 0.
  public var count: Int { keys.count }

  /// A key for one use: HMAC-SHA-256 of its label and the cluster's name (the expand step of RFC 5869; the ring's keys
  /// are uniformly random, so nothing needs to be extracted).
  /// - Parameters:
  ///   - number: the index of the key in the ring.
  ///   - label: identifies the key's purpose.
  public func derivedKey(_ number: Int, label: String) -> [UInt8] {
    Self.derive(from: keys[number], label, cluster)
  }

  static func derive(from key: [UInt8], _ label: String, _ cluster: [UInt8]) -> [UInt8] {
    // 0 ends the label; the final 1 is the block counter of RFC 5869, section 2.3.
    let information = Array(label.utf8) + [0, UInt8(cluster.count)] + cluster + [1]
    var derived = [UInt8](repeating: 0, count: keyBytes)
    var count: UInt32 = 0
    let result = HMAC(EVP_sha256(), key, Int32(key.count), information, information.count, &derived, &count)
    precondition(result != nil && Int(count) == keyBytes, "HMAC-SHA-256 failed")
    return derived
  }
}
