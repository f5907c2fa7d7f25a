import CCurl
import DequeModule
import EventLoop
import JSONRPC
import Logging
import Supervisor
import SupervisorAPI

/// Delivers the job-end events in this node's log, the messages in its outbox, and its alerts to one webhook.
///
/// Each message is retried until the server returns a 2xx status, up to `maximumAttempts`. The caller persists a
/// checkpoint; messages after it are sent again following a restart.
actor WebhookSender {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  nonisolated let hook: Webhook
  private let store: any JobStore
  private let outbox: (any WebhookOutbox)?
  private let node: NodeName
  private let logger: Logger
  /// Receives the checkpoint: the log position up to which no delivery is pending.
  private let onCheckpoint: @Sendable (Int64) async -> Void

  /// Where a message is stored: at a position of the log, under a key of the outbox, or in an alert's record.
  private enum Source: Hashable, Comparable {
    case log(Int64)
    case outbox(Int64)
    case alert(String)
  }

  private struct Delivery: Sendable {
    let source: Source
    /// Identifies the job or alert in the log.
    let metadata: Logger.Metadata
    let message: WebhookMessage
    var attempts = 0
  }

  /// The last log position read.
  private var position: Int64 = 0
  private var undelivered: [Source: PendingWebhook] = [:]
  /// The ids of the alerts from `setAlerts`.
  private var (pendingAlerts, finishedAlerts) = (Set<String>(), Set<String>())
  /// Signal it after adding to the outbox.
  nonisolated let outboxSignal: ChangeSignal
  /// Deliveries waiting for a free request slot.
  private var ready = Deque<Delivery>()
  /// Deliveries in flight or in backoff.
  private var tasks: [Source: Task<Void, Never>] = [:]
  private var requestsInFlight = 0
  private var isStopping = false
  /// Whether the receiver has returned 410. Messages then stay undelivered, for the node's next start.
  private var isDisabled = false
  /// No request starts before this instant. While it is set, which is until a later success, they go one at a time.
  private var heldUntil: ContinuousClock.Instant?
  /// Why the latest attempt failed; `nil` after a success.
  private var problem: String?
  /// Counts of delivered messages, failed attempts, and messages dropped after `maximumAttempts`.
  private var (delivered, failures, givenUp) = (0, 0, 0)
  /// Signaled when a delivery succeeds or is abandoned.
  private let deliveryEnded: Waiters

  /// Reading the log stops while this many events are undelivered.
  private static let maximumUndelivered = 1000
  private static let maximumRequests = 8
  private static let pageSize = 200
  /// A message is dropped after this many attempts, which take about a day with the default `Backoff`. The limit is a
  /// count rather than a deadline, so a jump of the wall clock cannot drop messages early.
  private static let maximumAttempts = 300

  init(
    _ hook: Webhook, _ store: any JobStore, outbox: (any WebhookOutbox)? = nil, node: NodeName, on loop: EventLoop,
    logger: Logger,
    onCheckpoint: @escaping @Sendable (Int64) async -> Void
  ) {
    self.hook = hook
    self.store = store
    self.outbox = outbox
    outboxSignal = ChangeSignal(on: loop)
    self.node = node
    self.loop = loop
    self.onCheckpoint = onCheckpoint
    var logger = logger
    logger[metadataKey: "webhook"] = "\(hook.name)"
    self.logger = logger
    deliveryEnded = Waiters(on: loop)
  }

  var status: WebhookStatus {
    WebhookStatus(
      name: hook.name, node: node, server: hook.server, delivered: delivered, failures: failures, givenUp: givenUp,
      waiting: undelivered.count + pendingAlerts.count, problem: hook.isHeld() ? RestoreHold.notice : problem)
  }

  /// Reads the log and sends, until it is cancelled.
  /// - Parameter start: the last checkpoint. If `nil` because the store was unavailable, starts at the end of the log
  ///   once it can be read.
  /// - Parameter isOwnLog: whether this node's commits extend the log.
  func run(from start: Int64?, isOwnLog: Bool = true) async {
    var place = start.map(LogPlace.after) ?? .end
    position = start ?? 0
    while !Task.isCancelled {
      await deliveryEnded.waitUnlessCancelled(while: { undelivered.count >= Self.maximumUndelivered })
      let signalCountBeforeRead = store.logSignal.count
      let page: LogPage
      do throws(JobStoreError) { page = try await store.log(of: node, from: place, limit: Self.pageSize) } catch {
        try? await loop.sleep(for: .seconds(1))
        continue
      }
      if page.oldest != nil, position > page.last {
        // Resuming at `oldest` would resend the whole log.
        logger.error("the store has lost events, as after a restore; the webhook continues at the end of the log")
        position = page.last
      } else if let oldest = page.oldest {
        logger.error(
          "events were deleted before their delivery to a webhook; raise retention.events")
        position = oldest
      } else {
        for event in page.events where place != .end && hook.filter.matches(event) {
          enqueue(
            PendingWebhook(webhook: hook.name, node: RestoredLog.origin(of: node), event: event),
            from: .log(event.position))
        }
        position = page.last
      }
      place = .after(position)
      await reportCheckpoint()
      if !page.isFull, page.oldest == nil {
        if isOwnLog {
          await store.logSignal.wait(after: signalCountBeforeRead, atMost: .seconds(60))
        } else {
          try? await loop.sleep(for: .seconds(10))
        }
      }
    }
  }

  /// Reads the outbox and sends, until it is cancelled.
  func runOutbox() async {
    var last: Int64 = 0
    while let outbox, !Task.isCancelled {
      let seen = outboxSignal.count
      guard let page = try? await outbox.outbox(of: hook.name, after: last, limit: Self.pageSize) else {
        try? await loop.sleep(for: .seconds(1))
        continue
      }
      // An export that was taken without the configuration has the ends of all jobs.
      let unwanted = page.filter { !hook.filter.matches($0.message.event) }.map(\.key)
      if !unwanted.isEmpty { try? await outbox.removeFromOutbox(unwanted) }
      for (key, message) in page where !unwanted.contains(key) { enqueue(message, from: .outbox(key)) }
      if let key = page.last?.key { last = key } else { await outboxSignal.wait(after: seen) }
      await deliveryEnded.waitUnlessCancelled(while: { undelivered.count >= Self.maximumUndelivered })
    }
  }

  /// See `Webhooks.setAlerts`.
  func setAlerts(_ alerts: [Alert]) -> Set<String> {
    // An alert that a peer has taken over meanwhile is still reported once.
    let finished = finishedAlerts
    pendingAlerts.formIntersection(alerts.map(\.id))
    finishedAlerts.formIntersection(alerts.map(\.id))
    for alert in alerts where !finishedAlerts.contains(alert.id) && pendingAlerts.insert(alert.id).inserted {
      // An alert that was withdrawn and has returned may still be on its way.
      let source = Source.alert(alert.id)
      guard tasks[source] == nil, !ready.contains(where: { $0.source == source }) else { continue }
      let message = WebhookMessage(id: alert.id, body: hook.format.body(of: alert.data))
      ready.prepend(Delivery(source: source, metadata: ["alert": "\(alert.id)"], message: message))
    }
    sendNext()
    return finished
  }

  /// See `WebhookHandover.handOver`.
  func handOver(to receiver: WebhookHandover.Receiver) async throws(SupervisorError) -> Bool {
    // A message that is in flight would arrive twice.
    await deliveryEnded.waitUnlessCancelled(while: { !undelivered.isEmpty && problem == nil }, atMost: .seconds(2))
    let batch = undelivered.sorted { $0.key < $1.key }
    if !batch.isEmpty {
      try await receiver(batch.map(\.value))
      await settle(batch.map(\.key))
    }
    do throws(JobStoreError) {
      let end = try await store.log(of: node, from: .end, limit: 1).last
      let rest = try await outbox?.outbox(of: hook.name, after: 0, limit: 1) ?? []
      return undelivered.isEmpty && position >= end && rest.isEmpty
    } catch {
      throw .store(error)
    }
  }

  /// Allows pending deliveries up to two seconds, then cancels them. They are sent again after the next start.
  func stop() async {
    await deliveryEnded.waitUnlessCancelled(while: { !undelivered.isEmpty && problem == nil }, atMost: .seconds(2))
    isStopping = true
    let remainingTasks = Array(tasks.values)
    for task in remainingTasks { task.cancel() }
    for task in remainingTasks { await task.value }
  }

  private func enqueue(_ pending: PendingWebhook, from source: Source) {
    let event = pending.event
    // The id includes the time because positions restart at 1 in a recreated log.
    let message = WebhookMessage(
      id: "\(pending.node):\(event.position):\(event.event.at.milliseconds)", body: hook.format.body(of: .event(event)))
    undelivered[source] = pending
    ready.append(Delivery(source: source, metadata: ["job": "\(event.job)"], message: message))
    sendNext()
  }

  private func sendNext() {
    while requestsInFlight < (heldUntil == nil ? Self.maximumRequests : 1), !isStopping, !isDisabled,
      let next = ready.popFirst()
    {
      tasks[next.source] = nil
      // It may have been handed over.
      guard isPending(next.source) else { continue }
      requestsInFlight += 1
      tasks[next.source] = Task(executorPreference: loop) { await self.attempt(next) }
    }
  }

  private func isPending(_ source: Source) -> Bool {
    if case .alert(let id) = source { pendingAlerts.contains(id) } else { undelivered[source] != nil }
  }

  private func reportCheckpoint() async {
    if case .log(let first) = undelivered.keys.min() {
      await onCheckpoint(first - 1)
    } else {
      await onCheckpoint(position)
    }
  }

  private func attempt(_ delivery: Delivery) async {
    while let heldUntil, heldUntil > .now {
      guard (try? await loop.sleep(for: ContinuousClock.now.duration(to: heldUntil))) != nil else { return }
    }
    while hook.isHeld() {
      guard (try? await loop.sleep(for: .milliseconds(200))) != nil else { return }
    }
    let failure = await send(delivery.message)
    requestsInFlight -= 1
    adjustPace(after: failure)
    sendNext()
    if Task.isCancelled { return }
    guard let problem = failure?.reason else {
      delivered += 1
      if self.problem != nil, !isDisabled {
        logger.info("webhook delivery recovered")
        self.problem = nil
      }
      return await finish(delivery.source)
    }
    failures += 1
    if isDisabled { return }
    var metadata = delivery.metadata
    metadata["reason"] = "\(problem)"
    if self.problem == nil {
      logger.warning(
        "webhook delivery failed; retrying",
        metadata: metadata)
    }
    self.problem = problem
    var next = delivery
    next.attempts += 1
    guard next.attempts < Self.maximumAttempts else {
      givenUp += 1
      logger.error(
        "webhook delivery abandoned after the last attempt", metadata: metadata)
      return await finish(delivery.source)
    }
    let pause = Backoff().pause(after: next.attempts, fraction: .random(in: 0..<1))
    guard (try? await loop.sleep(for: pause)) != nil else { return }
    ready.append(next)
    sendNext()
  }

  private func adjustPace(after failure: DeliveryFailure?) {
    let now = ContinuousClock.now
    if let hold = failure?.hold { heldUntil = max(heldUntil ?? now, now + hold) }
    if failure == nil, let end = heldUntil, end <= now { heldUntil = nil }
    guard let failure, failure.isGone, !isDisabled else { return }
    isDisabled = true
    problem = failure.reason
    logger.error("webhook disabled until the node restarts, because the receiver returned 410 Gone")
  }

  private func finish(_ source: Source) async {
    if case .alert(let id) = source {
      pendingAlerts.remove(id)
      finishedAlerts.insert(id)
    } else {
      await settle([source])
    }
    tasks[source] = nil
  }

  /// Records that this node need not send these messages any more.
  private func settle(_ sources: [Source]) async {
    var keys: [Int64] = []
    for case .outbox(let key) in sources { keys.append(key) }
    while !keys.isEmpty, (try? await outbox?.removeFromOutbox(keys)) == nil {
      guard (try? await loop.sleep(for: .seconds(1))) != nil else { return }
    }
    for source in sources { undelivered[source] = nil }
    deliveryEnded.resumeAll()
    await reportCheckpoint()
  }

  /// - Returns: why the delivery failed, or `nil` on success.
  private func send(_ message: WebhookMessage) async -> DeliveryFailure? {
    let (hook, time) = (hook, Timestamp.now.milliseconds / 1000)
    do throws(UVError) {
      return try await loop.onOwnThread(
        named: "webhook",
        { () -> DeliveryFailure? in
          var error = [CChar](repeating: 0, count: 256)
          var retryAfter = 0
          let headers = message.headers(signedBy: hook.secrets, at: time) + ["User-Agent: \(hook.userAgent)"]
          let status = hero_post(
            hook.url, headers.joined(separator: "\n"), message.body, message.body.count, hook.authorities,
            hook.allowsPrivate ? 1 : 0, &retryAfter, &error, error.count)
          // Status 0 means that the request failed without an HTTP status.
          if status == 0 { return DeliveryFailure(reason: Webhooks.text(error)) }
          return DeliveryFailure(status: status, retryAfterSeconds: retryAfter)
        }, late: { (_: DeliveryFailure?) in })
    } catch {
      return DeliveryFailure(reason: error.message)
    }
  }
}
