import EventLoop
import Gossip
import Logging

/// What the parts of a started `ClusterNode` share.
struct ClusterContext: Sendable {
  let configuration: ClusterNode.Configuration
  let loop: EventLoop
  let logger: Logger
  let tasks: ClusterTasks
  let gossip: GossipNode
  let links: PeerLinks

  var name: MemberName { configuration.name }
  var isClosed: Bool { tasks.isClosed }

  /// Returns the other members that are alive or suspected.
  func peers() async -> [Member] { await gossip.members.filter { $0.isPresent && $0.name != name } }
}

/// The background tasks of a node and its parts. None starts once the node is closed.
final class ClusterTasks: Sendable {
  private let tasks: BackgroundTasks

  init(on loop: EventLoop) { tasks = BackgroundTasks(on: loop) }

  var isClosed: Bool { tasks.isCancelled }

  /// Runs `body` on `part` in a new task. Does nothing if the part does not exist yet.
  func start<Part: Actor>(on part: Part?, _ body: @escaping @Sendable (isolated Part) async -> Void) {
    if let part, !isClosed { tasks.start { await body(part) } }
  }

  /// Cancels all tasks and refuses new ones.
  func close() { tasks.cancelAll() }

  /// Waits for the end of all tasks, after `close`.
  func wait() async { await tasks.cancelAndWait() }
}
