import EventLoop
import Gossip

extension ClusterNode {
  /// The identity, addresses, credentials and timeouts with which a node joins a cluster.
  public struct Configuration: Sendable {
    /// This node's name, which must be unique in the cluster.
    public var name: MemberName
    /// The cluster's name. Keys are derived from it, which keeps clusters apart.
    public var cluster: String
    /// The address to bind for both UDP and TCP; port 0 lets the system choose.
    public var listen: SocketAddress
    /// The address given to peers; `nil` uses `listen`, or this machine's address if `listen` is a wildcard.
    public var advertise: SocketAddress?
    /// The nodes to contact for joining. Host names are resolved on each attempt.
    public var seeds: [(host: String, port: UInt16)] = []
    /// The timing of gossip and failure detection.
    public var settings = GossipSettings.lan
    /// The cluster keys: at least one, of 32 bytes each. The first encrypts; all decrypt.
    public var keys: [[UInt8]]
    /// Whether nobody chose the key. A former peer that refuses it may then run a release that had no default key.
    package var hasDefaultKey = false
    /// If set, peer links authenticate with certificates. UDP packets still use `keys`.
    public var certificates: LinkCertificates?
    /// How long `join` looks for peers before the node continues alone.
    public var joinTimeout = Duration.seconds(10)
    /// How long `join` waits for the other seeds and former peers once one has responded.
    var joinGrace = Duration.seconds(1)
    /// The API address advertised to peers; at most 255 bytes.
    public var api = ""
    /// The zone advertised to peers; at most 64 bytes.
    public var zone = ""
    /// The program version advertised to peers; at most 64 bytes.
    public var version = ""
    /// The protocol versions to offer. Narrow the range only to pin a cluster to an old version.
    public var protocols = SWIM.supportedProtocols
    /// The path of the peer snapshot (`PeerSnapshot`).
    public var snapshotPath: String
    /// Lists the peers in a shared store; see `DirectorySearch`.
    package var directory: (@Sendable () async -> [String: Int64]?)?
    /// Set after a restart in place.
    package var keptMajority: Majority.Kept?
    var links = LinkLimits()
    /// How long a node may have no peer link before it releases the runners that peers could take over.
    public var isolationLimit = Duration.seconds(120)

    /// Whether the node has seeds or former peers. Blocking.
    package var knowsPeers: Bool { !seeds.isEmpty || !PeerSnapshot(reading: snapshotPath).peers.isEmpty }

    /// The hosts of the seeds and former peers. Blocking.
    package var peerHosts: [String] {
      let peers = PeerSnapshot(reading: snapshotPath).peers.compactMap { try? SocketAddress(parsing: $0.rawValue) }
      return seeds.map(\.host) + peers.map(\.host)
    }

    /// Creates a configuration with LAN timing and no seeds.
    public init(name: MemberName, cluster: String, listen: SocketAddress, keys: [[UInt8]], snapshotPath: String) {
      self.name = name
      self.cluster = cluster
      self.listen = listen
      self.keys = keys
      self.snapshotPath = snapshotPath
    }
  }
}
