import Supervisor

/// Decides which nodes send one node's messages to a webhook. Times are measured from any fixed instant.
///
/// The nodes form a line, in which one that delivers goes to the front and one that fails goes to the back. Retries
/// therefore reach every node in turn, and a broken route delays few messages.
struct DeliveryRoute {
  /// One attempt to deliver a message, in which several nodes may take a turn.
  struct Attempt {
    /// The nodes whose turn is still to come. The attempt is over when there are none.
    fileprivate(set) var nodes: [NodeName]
    /// The most telling failure; `nil` after a delivery.
    fileprivate(set) var failure: DeliveryFailure?
  }

  enum Turn {
    case delivered
    case failed(DeliveryFailure)
    /// The peer did not respond, or lacks the webhook.
    case unavailable
  }

  private let own: NodeName
  private var line: [NodeName]
  /// The node that delivered last.
  private(set) var carrier: NodeName
  private var attemptsSinceDelivery = 0
  private var ownTurnAt = Duration.zero

  /// Keeps a receiver's outage from costing a request on every node for every attempt.
  private static let nodesFromLine = 3
  /// How long peers deliver before this node tries its own route again.
  static let detour = Duration.seconds(300)

  init(from own: NodeName) { (self.own, line, carrier) = (own, [own], own) }

  mutating func begin(peers: [NodeName]) -> Attempt {
    let (known, present) = (Set(line), Set(peers + [own]))
    line = line.filter(present.contains) + peers.filter { !known.contains($0) }
    attemptsSinceDelivery += 1
    // A receiver that greylists accepts only a node that returns.
    if attemptsSinceDelivery % 4 == 0, present.contains(carrier) { moveToFront(carrier) }
    var nodes = Array(line.prefix(Self.nodesFromLine))
    // These are the likeliest to succeed when the receiver returns from an outage.
    for node in [carrier, own] where present.contains(node) && !nodes.contains(node) { nodes.append(node) }
    return Attempt(nodes: nodes)
  }

  /// Records the turn of the attempt's first node.
  mutating func record(_ turn: Turn, in attempt: inout Attempt, at now: Duration) {
    let node = attempt.nodes.removeFirst()
    if node == own { ownTurnAt = now }
    switch turn {
    case .delivered:
      attempt = Attempt(nodes: [])
      (carrier, attemptsSinceDelivery) = (node, 0)
      moveToFront(node)
      if now - ownTurnAt > Self.detour { moveToFront(own) }
    case .failed(let failure):
      if failure.hasResponse || attempt.failure == nil || node == own && attempt.failure?.hasResponse == false {
        attempt.failure = failure
      }
      if !failure.passesToNextNode { attempt.nodes = [] }
      if !failure.isRateLimit { moveToBack(node) }
    case .unavailable:
      moveToBack(node)
    }
  }

  private mutating func moveToFront(_ node: NodeName) { line = [node] + line.filter { $0 != node } }
  private mutating func moveToBack(_ node: NodeName) { line = line.filter { $0 != node } + [node] }
}
