import JobModel
import Logging

/// Notifies other nodes, on the control connection.
///
/// Notifications (jobs ended, jobs enqueued) are sent after the commit, in a separate background transaction that need
/// not be durable. NOTIFY would otherwise serialize commits, because it takes a server-wide lock at commit. Polling
/// makes up for lost notifications.
///
/// Each notification wakes every node and its server process, so a large cluster gathers them for longer.
final class Notifier {
  private let context: StoreContext
  private let pool: ConnectionPool
  private let peers: PeerLeaseMonitor
  private var pending = Notifications()
  private var isSending = false
  /// The number of payloads sent, including failed attempts.
  private(set) var count = 0

  init(_ context: StoreContext, pool: ConnectionPool, peers: PeerLeaseMonitor) {
    self.context = context
    self.pool = pool
    self.peers = peers
  }

  func announce(ended ids: some Sequence<JobID>) {
    pending.ended += ids
    sendSoon()
  }

  /// Announces that jobs may have ended whose IDs are unknown.
  func announceUnknownEnds() {
    pending.hasUnlistedEnds = true
    sendSoon()
  }

  func announce(queued runner: RunnerName) {
    pending.queued.insert(runner)
    sendSoon()
  }

  /// Announces new jobs of these runners, and waits for the attempt to send.
  func send(queued runners: Set<RunnerName>) async {
    pending.queued.formUnion(runners)
    await send(pausing: nil)
  }

  func sendSoon() {
    pending.shorten()
    guard !isSending, !pending.isEmpty, pool.control.connection != nil else { return }
    isSending = true
    if peers.count < 10 {
      context.spawn { await self.send(pausing: nil) }
    } else {
      context.spawnBackground { await self.send(pausing: .milliseconds(self.peers.count / 5)) }
    }
  }

  private static let sql: String = """
    SELECT set_config('synchronous_commit', 'off', true), pg_notify('\(Notifications.channel)', payload)
    FROM unnest($1::text[]) AS payload
    """

  private func send(pausing pause: Duration?) async {
    while !pending.isEmpty, let connection = pool.control.connection {
      let sent = pending
      pending = Notifications()
      let payloads = sent.payloads(from: context.session)
      count += payloads.count
      let answer = await connection.run([Statement(name: "notify", sql: Self.sql, parameters: [.texts(payloads)])])
      if case .failure(let error) = answer {
        context.logger.debug("cannot notify other nodes", metadata: ["reason": "\(error)"])
        pending.add(sent)
        break
      }
      if let pause { try? await context.loop.sleep(for: pause) }
    }
    isSending = false
  }
}
