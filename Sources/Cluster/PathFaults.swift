import Gossip

/// A connectivity fault between two live members, caused for example by an incomplete firewall rule or a one-way route.
public struct PathFault: Hashable, Sendable {
  /// The transport and direction that fail.
  public enum Kind: UInt8, Sendable, CaseIterable {
    /// There is no peer link, so that neither can call the other.
    case noLink = 1
    /// No UDP packet from the peer arrives.
    case noUDPFrom = 2
    /// UDP packets from the peer arrive, but those sent to it are not answered.
    case noUDPTo = 3

    /// The value of the `kind` label in metrics.
    public var label: String {
      switch self {
      case .noLink: "link"
      case .noUDPFrom: "udp_from"
      case .noUDPTo: "udp_to"
      }
    }
  }

  /// The member at the other end of the path.
  public let peer: MemberName
  /// Which traffic does not get through.
  public let kind: Kind
  /// The last dial error, for `noLink`; may be empty.
  public let reason: String

  /// Creates a fault as seen from the reporting node.
  public init(peer: MemberName, kind: Kind, reason: String = "") {
    self.peer = peer
    self.kind = kind
    self.reason = reason
  }
}

extension PathFault: CustomStringConvertible {
  /// A phrase for log messages.
  public var description: String {
    switch kind {
    case .noLink: "no link with \(peer)\(reason.isEmpty ? "" : ": \(reason)")"
    case .noUDPFrom: "no UDP from \(peer) arrives"
    case .noUDPTo: "UDP to \(peer) is not answered"
    }
  }
}

extension PathFault: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(peer.rawValue)
    writer.addInteger(kind.rawValue)
    writer.add(reason)
  }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    let peer: String = try reader.value()
    guard (1...MemberName.maximumBytes).contains(peer.utf8.count),
      let kind = Kind(rawValue: try reader.integer())
    else {
      throw MalformedWire("invalid path fault")
    }
    self.init(peer: MemberName(peer), kind: kind, reason: try reader.value())
  }
}

/// Derives connectivity faults from periodic observations of the peers, and decides when to report them.
public struct PathFaults: Sendable {
  /// One observation of an alive or suspected peer.
  struct View: Sendable {
    var peer: MemberName
    var hasLink: Bool
    /// The last dial error.
    var failure = ""
    /// The direction in which UDP packets are lost, if any.
    var packets: PacketLoss?
  }

  /// The faults to report after an update.
  struct Report: Hashable, Sendable {
    /// The new faults, or all current ones if the periodic reminder is due.
    var toLog: [PathFault] = []
    var ended: [PathFault] = []
    /// Whether to publish the current faults, because one has begun or has recently ended, or the reminder is due.
    var isDue = false
  }

  /// How long a link may be missing before that is a fault. Connecting after a start or a break takes seconds.
  public static let linkTimeout = Duration.seconds(10)
  /// How often lasting faults are reported again.
  static let interval = Duration.seconds(60)
  /// How long other nodes keep showing the faults that a node has reported to them. Lasting faults are reported again
  /// within this time.
  public static let validity = interval * 2.5

  /// How often the end of a fault is reported again while that time lasts. A peer may have been out of reach.
  static let endInterval = Duration.seconds(10)

  private(set) var current: [PathFault] = []
  /// When the next report of the latest end is due, and until when they continue.
  private var endReports: (next: Duration, last: Duration)?
  private var unlinkedSince: [MemberName: Duration] = [:]
  /// When the current reminder interval began; `nil` while there are no faults.
  private var loggedAt: Duration?
  /// Since when this member has had peers but no link to any of them.
  private(set) var isolatedSince: Duration?
  private var lastUpdate: Duration?
  /// A longer gap between updates means that this process was paused or starved, so the isolation timer restarts.
  static let longestGap = Duration.seconds(30)

  mutating func update(_ views: [View], at now: Duration) -> Report {
    unlinkedSince = Dictionary(
      uniqueKeysWithValues: views.filter { !$0.hasLink }.map { ($0.peer, unlinkedSince[$0.peer] ?? now) })
    let isContinuous = lastUpdate.map { now - $0 <= Self.longestGap } ?? false
    lastUpdate = now
    let isIsolated = !views.isEmpty && unlinkedSince.count == views.count
    isolatedSince = isIsolated ? (isContinuous ? isolatedSince : nil) ?? now : nil
    var faults: [PathFault] = []
    for view in views.sorted(by: { $0.peer < $1.peer }) {
      if let since = unlinkedSince[view.peer], now - since >= Self.linkTimeout {
        faults.append(PathFault(peer: view.peer, kind: .noLink, reason: view.failure))
      }
      if let loss = view.packets {
        faults.append(PathFault(peer: view.peer, kind: loss == .incoming ? .noUDPFrom : .noUDPTo))
      }
    }
    // Compare faults without `reason`, which may change from one dial attempt to the next.
    func isSame(_ a: PathFault, _ b: PathFault) -> Bool { a.peer == b.peer && a.kind == b.kind }
    let ended = current.filter { old in !faults.contains { isSame($0, old) } }
    let begun = faults.filter { new in !current.contains { isSame($0, new) } }
    current = faults
    let isDue = !faults.isEmpty && now - (loggedAt ?? now) >= Self.interval
    if isDue || !begun.isEmpty && loggedAt == nil { loggedAt = now }
    if faults.isEmpty { loggedAt = nil }
    if !ended.isEmpty { endReports = (next: now, last: now + Self.validity) }
    let reportsEnd = endReports.map { $0.next <= min(now, $0.last) } ?? false
    if reportsEnd { endReports?.next = now + Self.endInterval }
    return Report(toLog: isDue ? faults : begun, ended: ended, isDue: isDue || !begun.isEmpty || reportsEnd)
  }
}
