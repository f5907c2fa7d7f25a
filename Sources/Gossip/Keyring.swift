import COpenSSL
import Glibc

// Packets are sealed with AES-256-GCM (NIST SP 800-38D), so that only members of the cluster can write or read them.
// The cluster's name is authenticated with them, so that two clusters with one key do not mix.
//
//   format (1)  nonce (12)  sealed packet  tag (16)
//
// `ReplayFilter` drops replays of recent packets; replays of older ones are harmless.

/// The keys of a cluster: all of them decrypt packets, and the first one encrypts. To rotate keys without downtime,
/// every member adds the new key, then moves it to the front, then removes the old one.
public struct Keyring: Sendable {
  /// The size of a key, in bytes.
  public static let keyBytes = 32
  /// What sealing adds to a packet, in bytes.
  public static let overhead = 1 + nonceBytes + tagBytes

  /// The first byte of a sealed packet. It stands for version 2 of the layout above, which is numbered independently of
  /// `SWIM.supportedProtocols`. Version 1 (0x68) is no longer accepted.
  private static let format: UInt8 = 0x69
  private static let nonceBytes = 12
  private static let tagBytes = 16

  /// Looked up once, since OpenSSL would otherwise search its providers for each packet.
  // Safe to share: a fetched cipher is immutable (crypto(7)).
  nonisolated(unsafe) private static let cipher = EVP_CIPHER_fetch(nil, "AES-256-GCM", nil)

  let keys: [[UInt8]]
  /// The cluster's name in UTF-8.
  let cluster: [UInt8]
  /// The encryption keys for packets, derived from `keys` and in the same order.
  private let packetKeys: [[UInt8]]

  /// Creates a keyring and derives its packet keys.
  /// - Parameters:
  ///   - keys: at least one, each of 32 bytes.
  ///   - cluster: the cluster's name.
  /// - Throws: `InvalidKey`, which never contains key material.
  public init(keys: [[UInt8]], cluster: String) throws(InvalidKey) {
    guard !keys.isEmpty else { throw InvalidKey(reason: "there is no key") }
    for (number, key) in keys.enumerated() where key.count != Self.keyBytes {
      throw InvalidKey(reason: "key \(number + 1) has \(key.count) bytes, expected \(Self.keyBytes)")
    }
    // Key derivation encodes the name's length in one byte.
    guard cluster.utf8.count <= 255 else { throw InvalidKey(reason: "the cluster's name has more than 255 bytes") }
    let name = Array(cluster.utf8)
    self.keys = keys
    self.cluster = name
    let packetKeyLabel = "hero gossip 2"
    packetKeys = keys.map { Self.derive(from: $0, packetKeyLabel, name) }
  }

  /// Why keys cannot be used.
  public struct InvalidKey: Error, Hashable, Sendable {
    /// A message for the operator, free of key material.
    public let reason: String
  }

  /// Encrypts and authenticates a packet with the first key.
  public func seal(_ packet: [UInt8]) -> [UInt8] {
    // With random 96-bit nonces a key may seal 2³² packets (SP 800-38D, §8.3). All members share the key, so the limit
    // applies to their sum: over a year if the whole cluster sends 100 packets a second.
    var nonce = [UInt8](repeating: 0, count: Self.nonceBytes)
    precondition(getentropy(&nonce, Self.nonceBytes) == 0, "no random numbers")
    var sealed = [UInt8](repeating: 0, count: packet.count)
    var tag = [UInt8](repeating: 0, count: Self.tagBytes)
    let isSealed = Self.withContext { context in
      var count: Int32 = 0
      return EVP_EncryptInit_ex(context, Self.cipher, nil, packetKeys[0], nonce) == 1
        && EVP_EncryptUpdate(context, nil, &count, cluster, Int32(cluster.count)) == 1
        && EVP_EncryptUpdate(context, &sealed, &count, packet, Int32(packet.count)) == 1
        && EVP_EncryptFinal_ex(context, nil, &count) == 1
        && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, Int32(tag.count), &tag) == 1
    }
    // With a valid key this fails only when memory is exhausted.
    precondition(isSealed, "AES-256-GCM failed")
    return [Self.format] + nonce + sealed + tag
  }

  /// Authenticates and decrypts a packet, trying each key in turn.
  /// - Returns: `nil` when the bytes were not sealed by this cluster with one of these keys.
  public func open(_ bytes: [UInt8]) -> [UInt8]? {
    guard bytes.count > Self.overhead, bytes[0] == Self.format else { return nil }
    let nonce = Array(bytes[1..<(1 + Self.nonceBytes)])
    let sealed = Array(bytes[(1 + Self.nonceBytes)..<(bytes.count - Self.tagBytes)])
    var tag = Array(bytes.suffix(Self.tagBytes))
    for key in packetKeys {
      var packet = [UInt8](repeating: 0, count: sealed.count)
      let isOpen = Self.withContext { context in
        var count: Int32 = 0
        return EVP_DecryptInit_ex(context, Self.cipher, nil, key, nonce) == 1
          && EVP_DecryptUpdate(context, nil, &count, cluster, Int32(cluster.count)) == 1
          && EVP_DecryptUpdate(context, &packet, &count, sealed, Int32(sealed.count)) == 1
          && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, Int32(tag.count), &tag) == 1
          && EVP_DecryptFinal_ex(context, nil, &count) == 1
      }
      if isOpen { return packet }
    }
    return nil
  }

  /// Returns the first eight bytes of a sealed packet's nonce.
  /// - Precondition: `open` accepted the packet.
  static func nonce(of sealed: UnsafeRawBufferPointer) -> UInt64 {
    sealed.loadUnaligned(fromByteOffset: 1, as: UInt64.self)
  }

  private static func withContext(_ body: (OpaquePointer) -> Bool) -> Bool {
    guard let context = EVP_CIPHER_CTX_new() else { return false }
    defer { EVP_CIPHER_CTX_free(context) }
    return body(context)
  }
}
