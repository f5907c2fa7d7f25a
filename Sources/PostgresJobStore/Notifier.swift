import JobModel
import Logging

/// Notifies other nodes, on the control connection.
///
/// Notifications (jobs ended, jobs enqueued) are sent after the commit, in a separate background transaction that need
/// not be durable. NOTIFY would otherwise serialize commits, because it takes a server-wide lock at commit. Polling
/// makes up for lost notifications.
final class Notifier {
  private let context: StoreContext
  private let pool: ConnectionPool
  private var pending = Notifications()
  private var isSending = false
  /// The number of payloads sent, including failed attempts.
  private(set) var count = 0

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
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
    await send()
  }

  func sendSoon() {
    pending.shorten()
    guard !isSending, !pending.isEmpty, pool.control.connection != nil else { return }
    isSending = true
    context.spawn { await self.send() }
  }

  private func send() async {
    while !pending.isEmpty, let connection = pool.control.connection {
      let sent = pending
      pending = Notifications()
      let payloads = sent.payloads(from: context.session)
      count += payloads.count
      let answer = await connection.run(
        [.begin, Statement(name: "lazy", sql: "SET LOCAL synchronous_commit = off")]
          + payloads.map {
            Statement(name: "notify", sql: "SELECT pg_notify('\(Notifications.channel)', $1)", parameters: [.text($0)])
          } + [.commit])
      if case .failure(let error) = answer {
        context.logger.debug("cannot notify other nodes", metadata: ["reason": "\(error)"])
        pending.add(sent)
        break
      }
    }
    isSending = false
  }
}
