import CCurl
import EventLoop
import Glibc
import JSONRPC
import Logging
import Supervisor
import SupervisorAPI

/// Delivers the job-end events in this node's log to each webhook, at least once.
///
/// A shared store, or else a file in the data directory, holds each webhook's checkpoint.
public actor Webhooks {
  /// Webhooks cannot run on this node; `reason` explains why to the operator.
  public struct Unavailable: Error { public let reason: String }

  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let file: CheckpointFile
  /// Whether the file may have a damaged copy. Only then is the disk read.
  private var mayHaveDamagedCopy = true
  private let logger: Logger
  private var senders: [(sender: WebhookSender, task: Task<Void, Never>)] = []
  /// The checkpoints by webhook name: the log position up to which no delivery is pending.
  private var checkpoints: JSONObject = [:]
  private var shared: (store: any ClusterStore, node: NodeName, adopted: AdoptedWebhooks)?
  private var isSaveFailing = false
  private var pendingSave: Task<Void, Never>?
  private var outbox: (any WebhookOutbox)?
  private(set) var relay: WebhookRelay?
  private var log: (store: any JobStore, node: NodeName)?
  private var follower: (task: Task<Void, Never>, wanted: @Sendable () -> [Webhook])?
  private var (isReconciling, isSaving) = (false, false)
  private let stepEnded: Waiters

  /// Creates the service, which is idle until `start`.
  /// - Parameter path: the checkpoint file.
  public init(path: String, on loop: EventLoop, logger: Logger) {
    file = CheckpointFile(path: path)
    self.loop = loop
    self.logger = logger
    stepEnded = Waiters(on: loop)
  }

  /// Lets peers send what this node cannot, and does the same for them. Call it first.
  package func use(_ relay: WebhookRelay) async {
    self.relay = relay
    await relay.serve(by: self)
  }

  /// Keeps the checkpoints in a shared store, and moves those of the file there. Call it before `start`.
  package func use(_ store: any ClusterStore, for hooks: [Webhook], node: NodeName) async throws(JobStoreError) {
    let saved = readFile().checkpoints
    var known: [String: Int64] = [:]
    for hook in hooks { known[hook.name] = saved[hook.name]?.integerValue }
    for checkpoint in try await store.claimWebhooks(hooks.map(\.name), known: known) {
      checkpoints[checkpoint.webhook] = .int(checkpoint.position)
    }
    shared = (store, node, AdoptedWebhooks(store, relay: relay, on: loop, logger: logger))
  }

  /// Also delivers the messages that former members have left in an embedded store. Call it before `start`.
  package func use(_ outbox: any WebhookOutbox) { self.outbox = outbox }

  /// Starts delivering for nodes that are gone, and deletes the imported file. Call it once the node is known to use
  /// its cluster's store.
  package func deliverForOtherNodes() async {
    guard let shared else { return }
    unlink(file.path)
    await shared.adopted.start()
  }

  /// Starts delivering from the saved checkpoints. A new webhook receives only future events.
  /// - Parameter node: the node whose event log is read.
  /// - Throws: `Unavailable` without libcurl, if a webhook is configured.
  public func start(_ hooks: [Webhook], _ store: any JobStore, node: NodeName) async throws(Unavailable) {
    if hooks.contains(where: { $0.revision == nil }), let reason = Self.loadLibrary() {
      throw Unavailable(reason: reason)
    }
    log = (store, node)
    // The checkpoint of a webhook that is no longer configured is dropped, so it starts afresh if added again.
    let (savedCheckpoints, isDamaged) = shared == nil ? readFile() : (checkpoints, false)
    for hook in Self.checked(hooks) {
      var start = savedCheckpoints[hook.name]?.integerValue
      if start == nil, isDamaged {
        // Any event may be undelivered. Receivers recognize a repeated message by its id.
        let oldest = try? await store.log(of: node, from: .since(Timestamp(milliseconds: 0)), limit: 1).events.first
        start = oldest.map { $0.position - 1 } ?? 0
      }
      // Start at the end of the log if there is no checkpoint, or if the checkpoint lies beyond the end.
      if let page = try? await store.log(of: node, from: .end, limit: 1), start ?? .max > page.last {
        if start != nil {
          logger.warning(
            "the event log was replaced; the webhook starts at its end", metadata: ["webhook": "\(hook.name)"])
        }
        start = page.last
      }
      if let start { checkpoints[hook.name] = .int(start) }
      startSender(hook)
    }
    await shared?.adopted.use(self.hooks)
    // Save before any job can end. If the node crashed while a new webhook had no checkpoint on disk, the webhook would
    // start at the end of the log again and skip the jobs that had ended meanwhile.
    if !hooks.isEmpty || !savedCheckpoints.isEmpty || isDamaged { await save() }
  }

  private func startSender(_ hook: Webhook) {
    guard let (store, node) = log else { return }
    let sender = WebhookSender(hook, store, outbox: outbox, node: node, relay: relay, on: loop, logger: logger) {
      [unowned self] position in
      await self.setCheckpoint(position, of: hook.name)
    }
    let start = checkpoints[hook.name]?.integerValue
    let task = Task(executorPreference: loop) {
      async let inherited: Void = sender.runOutbox()
      await sender.run(from: start)
      await inherited
    }
    senders.append((sender, task))
  }

  /// Returns why libcurl cannot be loaded.
  private static func loadLibrary() -> String? {
    var error = [CChar](repeating: 0, count: 256)
    return hero_post_prepare(&error, error.count) == 0 ? nil : text(error)
  }

  /// A stored webhook must not keep a node without libcurl from running.
  private static func checked(_ hooks: [Webhook]) -> [Webhook] {
    guard !hooks.isEmpty, let reason = loadLibrary() else { return hooks }
    return hooks.map { hook in
      var hook = hook
      hook.obstacle = "install libcurl4 and restart the node: \(reason)"
      return hook
    }
  }

  /// The webhooks to which this node can send.
  package var hooks: [Webhook] { senders.map { $0.sender.hook }.filter { $0.obstacle == nil } }

  /// Stops all senders after a short grace period and flushes the checkpoints.
  public func stop() async {
    follower?.task.cancel()
    await follower?.task.value
    follower = nil
    await withDiscardingTaskGroup { group in
      if let adopted = shared?.adopted { group.addTask { await adopted.stop() } }
      for (sender, task) in senders {
        group.addTask {
          task.cancel()
          await task.value
          await sender.stop()
        }
      }
    }
    pendingSave?.cancel()
    await pendingSave?.value
  }

  /// Sets the alerts that this node has to send to a webhook.
  /// - Returns: the ids of those that are delivered or given up.
  package func setAlerts(_ alerts: [Alert], of webhook: String) async -> Set<String> {
    await senders.first { $0.sender.hook.name == webhook }?.sender.setAlerts(alerts) ?? []
  }

  /// Whether messages wait for a receiver that does not respond at all.
  package func isUnreachable(_ webhook: String) async -> Bool {
    await senders.first { $0.sender.hook.name == webhook }?.sender.isUnreachable ?? false
  }

  /// Each webhook's delivery counts and latest error, in configuration order.
  public var statuses: [WebhookStatus] {
    get async {
      var statuses: [WebhookStatus] = []
      for (sender, _) in senders {
        let own = await sender.status
        statuses.append(await shared?.adopted.adding(to: own) ?? own)
      }
      return statuses
    }
  }

  /// The delivery metrics for `GET /metrics`; empty without webhooks.
  public var families: [Metrics.Family] {
    get async {
      var (calls, waiting): ([Metrics.Sample], [Metrics.Sample]) = ([], [])
      for hook in await statuses {
        for (outcome, count) in [("delivered", hook.delivered), ("failed", hook.failures), ("given_up", hook.givenUp)] {
          calls.append(([("webhook", hook.name), ("outcome", outcome)], Double(count)))
        }
        waiting.append(([("webhook", hook.name)], Double(hook.waiting)))
      }
      guard !senders.isEmpty else { return [] }
      return [
        .init("hero_webhook_messages_total", "counter", "Webhook messages, by outcome.", calls),
        .init("hero_webhook_waiting", "gauge", "Messages not yet delivered to a webhook.", waiting),
      ]
    }
  }

  // MARK: Changes at run time

  /// Serves the `wanted` webhooks after each of the `changes`. Call it after `start`.
  package func follow(_ changes: AsyncStream<Void>, wanted: @escaping @Sendable () -> [Webhook]) {
    let task = Task(executorPreference: loop) {
      for await _ in changes {
        // The store logs its outages.
        while (try? await self.reconcile(Self.checked(wanted()))) == nil {
          guard (try? await self.loop.sleep(for: .seconds(1))) != nil else { return }
        }
      }
    }
    follower = (task, wanted)
  }

  /// Waits briefly until the changes that this node knows of are in effect.
  package func catchUp() async {
    guard let wanted = follower?.wanted else { return }
    await stepEnded.waitUnlessCancelled(
      while: { isReconciling || !serves(Self.checked(wanted())) }, atMost: .seconds(3))
  }

  /// Returns a webhook with the latest changes that this node knows of.
  func current(_ name: String) async -> Webhook? {
    await catchUp()
    return senders.first { $0.sender.hook.name == name }?.sender.hook
  }

  private func serves(_ wanted: [Webhook]) -> Bool {
    wanted.count == senders.count && senders.allSatisfy { wanted.contains(where: $0.sender.hook.isSameRevision) }
  }

  /// A changed webhook continues from its checkpoint, so its pending messages go to the new URL.
  private func reconcile(_ wanted: [Webhook]) async throws(JobStoreError) {
    guard let (store, node) = log, !serves(wanted) else { return }
    isReconciling = true
    defer {
      isReconciling = false
      stepEnded.resumeAll()
    }
    let names = wanted.map(\.name)
    let end = try await store.log(of: node, from: .end, limit: 1).last
    var known: [String: Int64] = [:]
    for name in names {
      let position = checkpoints[name]?.integerValue ?? end
      checkpoints[name] = .int(position)
      known[name] = position
    }
    _ = try await shared?.store.claimWebhooks(names, known: known)
    for (sender, task) in senders where !wanted.contains(where: sender.hook.isSameRevision) {
      task.cancel()
      await task.value
      await sender.stop(grace: .zero)
      if !names.contains(sender.hook.name) { await emptyOutbox(of: sender.hook.name) }
    }
    senders.removeAll { !wanted.contains(where: $0.sender.hook.isSameRevision) }
    for hook in wanted where !senders.contains(where: { $0.sender.hook.name == hook.name }) { startSender(hook) }
    checkpoints = JSONObject(members: checkpoints.members.filter { names.contains($0.key) })
    await shared?.adopted.use(hooks)
    await save()
  }

  private func emptyOutbox(of name: String) async {
    while let page = try? await outbox?.outbox(of: name, after: 0, limit: 1000), !page.isEmpty {
      guard (try? await outbox?.removeFromOutbox(page.map { $0.key })) != nil else { return }
    }
  }

  // MARK: Checkpoints

  private func readFile() -> (checkpoints: JSONObject, isDamaged: Bool) {
    let (checkpoints, damage) = file.read()
    guard let damage else { return (checkpoints, false) }
    file.keepDamaged()
    logger.error("cannot read the webhook checkpoints", metadata: ["path": "\(file.path)", "reason": "\(damage)"])
    return (checkpoints, true)
  }

  /// The path of a checkpoint file that could not be read, as long as it exists.
  package func damagedFile() async -> String? {
    guard mayHaveDamagedCopy else { return nil }
    mayHaveDamagedCopy = (try? await loop.blocking { [file] () throws -> Bool in file.hasDamagedCopy }) ?? true
    return mayHaveDamagedCopy ? file.damagedPath : nil
  }

  private func setCheckpoint(_ position: Int64, of name: String) {
    guard checkpoints[name] != .int(position) else { return }
    checkpoints[name] = .int(position)
    if pendingSave == nil { pendingSave = Task(executorPreference: loop) { await self.saveAfterDelay() } }
  }

  /// Saves the checkpoints after a second. A crash in between only causes duplicate deliveries.
  private func saveAfterDelay() async {
    var saved: JSONObject
    // `pendingSave` stays set during the write, so that `stop` waits for it and no second write begins.
    repeat {
      try? await loop.sleep(for: .seconds(1))
      saved = checkpoints
      // `stop` cancels only the delay.
      await Task(executorPreference: loop) { await self.save() }.value
    } while isSaveFailing ? !Task.isCancelled : saved != checkpoints
    pendingSave = nil
  }

  private func save() async {
    await stepEnded.wait(while: { isSaving })
    isSaving = true
    defer {
      isSaving = false
      stepEnded.resumeAll()
    }
    do {
      if let (store, node, _) = shared {
        try await store.advanceWebhooks(
          checkpoints.keys.compactMap { name in
            checkpoints[name]?.integerValue.map { WebhookCheckpoint(webhook: name, node: node, position: $0) }
          })
      } else {
        let (bytes, path) = (JSON.object(checkpoints).serialized(), file.path)
        try await SideThreads.state.run { try DurableFile.write(bytes, to: path) }
      }
      isSaveFailing = false
    } catch {
      loop.taskFailures.noteRetry(to: "save the webhook checkpoints", "\(error)")
      if isSaveFailing { return }
      isSaveFailing = true
      logger.warning(
        "cannot save the webhook checkpoints; a restart will repeat deliveries", metadata: ["reason": "\(error)"])
    }
  }

  /// Decodes a NUL-terminated C string from a buffer.
  static func text(_ buffer: [CChar]) -> String {
    String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
  }
}

extension Webhooks: WebhookHandover {
  package var pendingCount: Int {
    get async { await statuses.reduce(0) { $0 + $1.waiting } }
  }

  package func handOver(to receiver: Receiver) async throws(SupervisorError) -> Bool {
    var isComplete = true
    for (sender, _) in senders {
      if try await !sender.handOver(to: receiver) { isComplete = false }
    }
    return isComplete
  }

  package func adopt(_ messages: [PendingWebhook]) async throws(JobStoreError) -> Bool {
    guard let outbox, Set(senders.map(\.sender.hook.name)).isSuperset(of: messages.map(\.webhook)) else { return false }
    try await outbox.addToOutbox(messages)
    for (sender, _) in senders { sender.outboxSignal.signal() }
    return true
  }
}
