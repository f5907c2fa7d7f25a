import EventLoop
import Logging
import Supervisor

/// Delivers the pending messages of nodes that have stopped or failed, from their logs in a shared store.
actor AdoptedWebhooks {
  private struct Log: Hashable {
    let webhook: String
    let node: NodeName
  }

  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var hooks: [Webhook] = []
  private let store: any ClusterStore
  private let relay: WebhookRelay?
  private let logger: Logger
  private var senders: [Log: (sender: WebhookSender, task: Task<Void, Never>)] = [:]
  private var unsaved: [Log: Int64] = [:]
  /// The counts of the senders that have ended, by webhook.
  private var totals: [String: WebhookStatus] = [:]
  private var task: Task<Void, Never>?

  private static let pollInterval = Duration.seconds(2)

  init(_ store: any ClusterStore, relay: WebhookRelay?, on loop: EventLoop, logger: Logger) {
    self.store = store
    self.relay = relay
    self.loop = loop
    self.logger = logger
  }

  func start() { task = Task(executorPreference: loop) { await self.run() } }

  /// Takes effect at the next poll.
  func use(_ hooks: [Webhook]) { self.hooks = hooks }

  func stop() async {
    task?.cancel()
    await task?.value
    _ = await Array(senders.keys).concurrentMap { await self.end($0) }
    try? await save()
  }

  /// Adds the counts of the adopted logs to those of this node's log.
  func adding(to own: WebhookStatus) async -> WebhookStatus {
    var status = totals[own.name].map(own.adding) ?? own
    for (log, entry) in senders where log.webhook == own.name { status = status.adding(await entry.sender.status) }
    return status
  }

  private func run() async {
    // The store logs its outages.
    repeat { try? await reconcile() } while (try? await loop.sleep(for: Self.pollInterval)) != nil
  }

  private func reconcile() async throws(JobStoreError) {
    for (log, entry) in senders where !hooks.contains(where: entry.sender.hook.isSameRevision) { await end(log) }
    try await save()
    if hooks.isEmpty { return }
    // These logs are delivered to their end, or their nodes are back.
    var ended = Set(senders.keys)
    for checkpoint in try await store.adoptWebhooks(hooks.map(\.name)) {
      let log = Log(webhook: checkpoint.webhook, node: checkpoint.node)
      if ended.remove(log) == nil { begin(log, from: checkpoint.position) }
    }
    for log in ended { await end(log) }
  }

  private func begin(_ log: Log, from position: Int64) {
    guard let hook = hooks.first(where: { $0.name == log.webhook }) else { return }
    logger.info(
      "delivering the pending webhook messages of another node",
      metadata: ["webhook": "\(hook.name)", "node": "\(log.node)"])
    let sender = WebhookSender(hook, store, node: log.node, relay: relay, on: loop, logger: logger) { [unowned self] in
      await self.setCheckpoint($0, of: log)
    }
    senders[log] = (sender, Task(executorPreference: loop) { await sender.run(from: position, isOwnLog: false) })
  }

  private func end(_ log: Log) async {
    guard let (sender, task) = senders[log] else { return }
    task.cancel()
    await task.value
    await sender.stop()
    let counts = await sender.status.counts
    totals[log.webhook] = totals[log.webhook]?.adding(counts) ?? counts
    senders[log] = nil
  }

  private func setCheckpoint(_ position: Int64, of log: Log) { unsaved[log] = position }

  private func save() async throws(JobStoreError) {
    let saving = unsaved
    guard !saving.isEmpty else { return }
    try await store.advanceWebhooks(saving.map { WebhookCheckpoint(webhook: $0.webhook, node: $0.node, position: $1) })
    unsaved = unsaved.filter { saving[$0] != $1 }
  }
}

extension WebhookStatus {
  fileprivate func adding(_ other: WebhookStatus) -> WebhookStatus {
    WebhookStatus(
      name: name, node: node, server: server, delivered: delivered + other.delivered,
      failures: failures + other.failures, givenUp: givenUp + other.givenUp, waiting: waiting + other.waiting,
      problem: problem ?? other.problem)
  }

  fileprivate var counts: WebhookStatus {
    WebhookStatus(
      name: name, node: node, server: server, delivered: delivered, failures: failures, givenUp: givenUp, waiting: 0,
      problem: nil)
  }
}
