import EventLoop
import Gossip
import TLS

/// Authenticates peer links with TLS 1.3.
///
/// It uses either a pre-shared key derived from the keyring (RFC 8446, section 4.2.11), or certificates from the
/// cluster's authority, which identify each member and can be revoked individually. Both use ephemeral Diffie-Hellman
/// for forward secrecy. Peers with certificates also exchange a `KeyProof`.
///
/// Immutable; changing the keyring or the certificates creates a new value.
struct LinkSecurity: Sendable {
  private let listener: TLSContext
  private let dialler: TLSContext
  let keyring: Keyring
  /// The identities of the cluster keys, in keyring order.
  let identities: [[UInt8]]
  private let authorities: TrustedAuthorities?

  init(_ keyring: Keyring, _ certificates: LinkCertificates? = nil) {
    authorities = certificates?.authorities
    self.keyring = keyring
    // The labels are inputs to the key derivation, so all nodes must use the same ones.
    let keys = (0..<keyring.count).map { number in
      PreSharedKey(
        identity: keyring.derivedKey(number, label: "hero link 2 identity"),
        key: keyring.derivedKey(number, label: "hero link 2 key"))
    }
    identities = keys.map(\.identity)
    listener = certificates?.listener ?? .server(keys: keys, protocols: Self.protocols)
    // The dialler offers its first key; the listener accepts any key in its ring.
    dialler = certificates?.dialler ?? .client(key: keys[0], protocols: Self.protocols)
  }

  /// The protocol names offered by ALPN (RFC 7301).
  static let protocols = ["hero-peer/2"]

  func listening(_ tcp: TCPStream) -> TLSStream { TLSStream(accepting: tcp, listener) }
  func dialling(_ tcp: TCPStream) -> TLSStream { TLSStream(connecting: tcp, dialler) }

  /// Returns the peer's credential, or `nil` if it presented none of the required kind.
  func credential(of stream: TLSStream) -> LinkCredential? {
    guard authorities != nil else { return stream.keyIdentity.map { .key($0) } }
    return stream.peerCertificate.map { .certificate($0, keys: nil) }
  }

  /// Returns why the credential is not currently valid for the named member, or `nil` if it is.
  func refusal(of credential: LinkCredential, by name: MemberName) -> LinkRefusal? {
    switch credential {
    case .key(let identity): return authorities == nil && identities.contains(identity) ? nil : .notOfThisCluster
    case .certificate(let certificate, let keys):
      guard let authorities else { return .notOfThisCluster }
      if let distrust = certificate.distrust(by: authorities) {
        return .untrusted(TLSError.untrusted(distrust).description)
      }
      guard certificate.isFor(name.rawValue) else {
        let names = certificate.names.isEmpty ? "no member" : certificate.names
        return .untrusted("its certificate is for \(names), and not for \(name)")
      }
      return keys?.contains(where: identities.contains) == false ? .notOfThisCluster : nil
    }
  }

  /// Maps a TLS handshake error to a refusal.
  func refusal(after error: TLSError) -> LinkRefusal {
    switch error {
    case .transport(let error): return .connection(error.message)
    case .closed: return .closed
    // The peer closed the connection in mid-handshake (alert 0 is close_notify). It probably timed out, perhaps while
    // this process was paused, so do not report a wrong key or certificate.
    case .truncated, .refused(alert: 0): return .connection("the peer closed it during the handshake")
    case .untrusted where authorities != nil, .noCertificate where authorities != nil,
      _ where error.isRefusedCertificate && authorities != nil:
      return .untrusted(error.description)
    // A listener that lacks the key sends an alert; a program that is not a node can fail in any way.
    default: return .notOfThisCluster
    }
  }

  /// Whether the credential covers the first key, which outlasts a rotation.
  func prefers(_ credential: LinkCredential) -> Bool {
    switch credential {
    case .key(let identity): identities[0] == identity
    case .certificate(_, let keys): keys?.contains(identities[0]) == true
    }
  }
}
