import Wire

/// Another process's active lease on a shared store, as this process has observed it.
///
/// Expiry depends on neither the database's clock nor another machine's. The lease's row holds a number, the beat, that
/// changes with each renewal, and the observer measures on its own clock how long it has been unchanged. Ending a lease
/// is an explicit write that succeeds only if the beat is still the one that was read.
public struct PeerLease: Hashable, Sendable {
  /// The store's id for the process that holds the lease.
  public let session: Int64
  /// The node name under which that process runs.
  public let node: NodeName
  /// The number written by the latest renewal.
  public let beat: Int64
  /// How long a renewal is valid.
  public let length: Duration
  /// The time since this process first read this beat, by its own clock.
  public let silence: Duration
  /// For how long this process has been connected to the same database server without a break.
  public let watched: Duration
  /// Identifies the database connection that `watched` refers to.
  public let connection: Int
  /// The part of `silence` in which this process has renewed its own lease, so that the database is not the cause.
  package var witnessedSilence = Duration.zero

  /// Creates a snapshot of a lease as read from the store.
  public init(
    session: Int64, node: NodeName, beat: Int64, length: Duration, silence: Duration, watched: Duration, connection: Int
  ) {
    self.session = session
    self.node = node
    self.beat = beat
    self.length = length
    self.silence = silence
    self.watched = watched
    self.connection = connection
  }

  /// Returns how long a holder may work after a renewal: 80% of `length`, so it stops before peers may take over.
  public static func workingTime(of length: Duration) -> Duration { length - length / 5 }

  /// Long enough for a restart of the database, or a failover.
  public static let defaultLength = Duration.seconds(120)

  package static let longestRenewalInterval = Duration.seconds(5)
  /// The largest `lease_seconds` that a node may be configured with.
  package static let maximumSeconds = 600
  package static let allowedSeconds = 3...Double(maximumSeconds)
  /// After this much `witnessedSilence`, a holder loses its runners. Its processes may run until its lease ends.
  package static let silenceLimit = Duration.seconds(15)

  /// Whether peers take the holder's runners now. A short lease simply ends.
  package var forfeitsRunners: Bool { length > Self.silenceLimit && witnessedSilence >= Self.silenceLimit }

  /// What an observer should do about a lease.
  public enum Verdict: Sendable {
    case wait
    /// Ask the holder whether it still uses the lease.
    case ask
    case end
  }

  /// Decides whether to wait, ask the holder or end the lease.
  /// - Parameters:
  ///   - isPresent: whether a node with the holder's name is a live member of the cluster.
  ///   - isDeclaredOver: whether that node has said that this lease is over.
  public func verdict(isPresent: Bool, isDeclaredOver: Bool = false) -> Verdict {
    if !isPresent { return isOver ? .end : .wait }
    // The holder is a live member. A lease that is not renewed shows that the holder has lost the database only if this
    // process could reach the database all the while. After an outage of the database itself, waiting here gives every
    // node time to renew its lease.
    guard watched >= Self.workingTime(of: length) else { return .wait }
    return isDeclaredOver || silence >= length / 2 ? .ask : .wait
  }

  /// Decides what to do after a live node has reported the state of this lease.
  public func verdict(after answer: LeaseState) -> Verdict {
    switch answer {
    case .over: .end
    // The lease belongs to an earlier process of that node, so only its expiry can decide.
    case .unknown: isOver ? .end : .wait
    case .inForce: .wait
    }
  }

  private var isOver: Bool { silence >= length }
}

/// A node's response when a peer asks about its lease.
public enum LeaseState: UInt8, Hashable, Sendable {
  /// The node still uses the lease, or jobs started under it are still running.
  case inForce = 1
  /// The lease has ended, nothing runs under it, and no renewal in flight can revive it.
  case over
  /// The lease does not belong to this process.
  case unknown
}

extension LeaseState: WireValue {
  public func encode(into writer: inout WireWriter) { writer.addInteger(rawValue) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    guard let state = LeaseState(rawValue: try reader.integer()) else { throw MalformedWire("invalid lease state") }
    self = state
  }
}
