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
  private let courier: Courier
  private let logger: Logger
  /// Receives the checkpoint: the log position up to which no delivery is pending.
  private let onCheckpoint: @Sendable (Int64) async -> Void

  /// Where a message is stored: at a position of the log, under a key of the outbox, or in an alert's record.
  private enum Source: Hashable, Comparable {
    case log(Int64)
    case outbox(Int64)
    case alert(String)
    /// A `FailureQuota.Count`, which is only in memory. It has the id of its latest failure.
    case count(String)
  }

  private struct Delivery: Sendable {
    let source: Source
    let id: String
    /// `nil` for an alert.
    var event: LoggedEvent?
    /// A job's data is read before its first attempt, and then stays the same.
    var data: JSON?
    var attempts = 0
    /// Set if the event stands for several failures of a schedule.
    var countHeadline: String?
  }

  /// The last log position read.
  private var position: Int64 = 0
  private var undelivered: [Source: PendingWebhook] = [:]
  /// The ids of the alerts from `setAlerts`.
  private var (pendingAlerts, finishedAlerts) = (Set<String>(), Set<String>())
  /// Signal it after adding to the outbox.
  nonisolated let outboxSignal: ChangeSignal
  /// The alerts that are ready, in flight or in backoff, even if withdrawn.
  private var activeAlerts = Set<String>()
  /// Deliveries waiting for their turn. Alerts go first.
  private var (readyAlerts, readyJobs) = (Deque<Delivery>(), Deque<Delivery>())
  /// Requests in flight or in backoff, by their first delivery.
  private var tasks: [Source: Task<Void, Never>] = [:]
  /// Calls `sendNext` when the pace allows the next request.
  private var alarm: (time: Duration, task: Task<Void, Never>)?
  private var requestsInFlight = 0
  private var isStopping = false
  /// Whether the receiver has returned 410. Messages then stay undelivered, for the node's next start.
  private var isDisabled = false
  private var pace: DeliveryPace
  private var quota = FailureQuota()
  private let created = ContinuousClock.now
  private var now: Duration { created.duration(to: .now) }
  /// Why the latest attempt failed; `nil` after a success.
  private var problem: String?
  /// Why mails wait after a permanent refusal. That remains a problem while other mails arrive.
  private var refusals: [Source: String] = [:]
  /// When the first request since the receiver's last response began.
  private var silentSince: Duration?
  /// Counts of delivered messages, failed attempts, and messages dropped after `maximumAttempts`.
  private var (delivered, failures, givenUp) = (0, 0, 0)
  /// Signaled when a delivery succeeds or is abandoned.
  private let deliveryEnded: Waiters

  /// Reading the log stops while this many events are undelivered.
  private static let maximumUndelivered = 1000
  private static let pageSize = 200
  /// A message is dropped after this many attempts, which take about a day with the default `Backoff`. The limit is a
  /// count rather than a deadline, so a jump of the wall clock cannot drop messages early.
  private static let maximumAttempts = 300
  private static let attemptsWithoutBackoff = 10
  /// About an hour, which outlasts greylisting. Meanwhile a restart would repeat the mail for the other recipients.
  private static let attemptsForRemainingRecipients = 20

  init(
    _ hook: Webhook, _ store: any JobStore, outbox: (any WebhookOutbox)? = nil, node: NodeName,
    relay: WebhookRelay?, on loop: EventLoop, logger: Logger,
    onCheckpoint: @escaping @Sendable (Int64) async -> Void
  ) {
    self.hook = hook
    pace = DeliveryPace(interval: hook.summaryInterval)
    problem = hook.obstacle
    self.store = store
    self.outbox = outbox
    outboxSignal = ChangeSignal(on: loop)
    self.node = node
    self.loop = loop
    self.onCheckpoint = onCheckpoint
    var logger = logger
    logger[metadataKey: "webhook"] = "\(hook.name)"
    self.logger = logger
    courier = Courier(hook, node: relay?.node ?? node, relay: relay, on: loop, logger: logger)
    deliveryEnded = Waiters(on: loop)
  }

  var status: WebhookStatus {
    let problem = hook.obstacle ?? self.problem ?? refusals.values.min()
    return WebhookStatus(
      name: hook.name, node: node, server: hook.server, delivered: delivered, failures: failures, givenUp: givenUp,
      waiting: undelivered.count + pendingAlerts.count, problem: hook.isHeld() ? RestoreHold.notice : problem)
  }

  /// See `Webhooks.isUnreachable`.
  var isUnreachable: Bool {
    guard let silentSince, !undelivered.isEmpty || !pendingAlerts.isEmpty else { return false }
    return now - silentSince > .seconds(2)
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
        loop.taskFailures.noteRetry(to: "read the events for webhooks", "\(error)")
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
        for event in page.events where place != .end && hook.wants(event) {
          let message = PendingWebhook(webhook: hook.name, node: RestoredLog.origin(of: node), event: event)
          if admit(message) { enqueue(message, from: .log(event.position)) }
        }
        position = page.last
      }
      place = .after(position)
      for count in quota.takeCounts(at: now) {
        enqueue(count.latest, from: .count(Self.id(of: count.latest)), countHeadline: count.headline)
      }
      sendNext()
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
      let unwanted = page.filter { !hook.wants($0.message.event) || !admit($0.message) }.map(\.key)
      if !unwanted.isEmpty { try? await outbox.removeFromOutbox(unwanted) }
      for (key, message) in page where !unwanted.contains(key) { enqueue(message, from: .outbox(key)) }
      sendNext()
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
      guard activeAlerts.insert(alert.id).inserted else { continue }
      let delivery = Delivery(source: .alert(alert.id), id: alert.id, data: alert.data)
      // A failed node often explains the other alerts.
      let isFirst = alert.data["event"]?.stringValue == Alert.Kind.nodeFailed.rawValue
      if isFirst { readyAlerts.prepend(delivery) } else { readyAlerts.append(delivery) }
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

  /// Allows pending deliveries some time, then cancels them. They are sent again after the next start.
  func stop(grace: Duration = .seconds(2)) async {
    await deliveryEnded.waitUnlessCancelled(while: { !undelivered.isEmpty && problem == nil }, atMost: grace)
    isStopping = true
    var remainingTasks = Array(tasks.values)
    if let alarm { remainingTasks.append(alarm.task) }
    for task in remainingTasks { task.cancel() }
    for task in remainingTasks { await task.value }
  }

  private func admit(_ message: PendingWebhook) -> Bool {
    !hook.isForPeople || quota.admit(message, at: now, streak: hook.lastingFailure)
  }

  /// The id includes the time because positions restart at 1 in a recreated log.
  private static func id(of message: PendingWebhook) -> String {
    "\(message.node):\(message.event.position):\(message.event.event.at.milliseconds)"
  }

  private func enqueue(_ pending: PendingWebhook, from source: Source, countHeadline: String? = nil) {
    undelivered[source] = pending
    readyJobs.append(
      Delivery(source: source, id: Self.id(of: pending), event: pending.event, countHeadline: countHeadline))
  }

  private func sendNext() {
    guard !isStopping, !isDisabled, !hook.isUnreadable else { return }
    while requestsInFlight < pace.maximumRequests, !readyAlerts.isEmpty || !readyJobs.isEmpty {
      if hook.isHeld() { return setAlarm(now + .milliseconds(200)) }
      // A full backlog stops the reading of the log, which retention could then overtake.
      let isFull = hook.summaryInterval != nil && readyJobs.count >= Self.maximumUndelivered
      let start = pace.start(isUrgent: !readyAlerts.isEmpty || isFull)
      if start > now { return setAlarm(start) }
      let batch = readyAlerts.isEmpty ? takeJobs() : takeAlerts()
      guard let first = batch.first else { continue }
      requestsInFlight += 1
      tasks[first.source] = Task(executorPreference: loop) { await self.attempt(batch) }
    }
  }

  /// Leaves out those that were handed over.
  private func takeJobs() -> [Delivery] {
    let batch = Array(readyJobs.prefix(pace.combines(jobs: readyJobs.count, at: now) ? readyJobs.count : 1))
    readyJobs.removeFirst(batch.count)
    return batch.filter { undelivered[$0.source] != nil }
  }

  /// Leaves out those that were withdrawn. A summary names all of its alerts.
  private func takeAlerts() -> [Delivery] {
    let combines = hook.summaryInterval != nil && readyAlerts.count > DeliveryPace.maximumSeparate
    let batch = Array(readyAlerts.prefix(combines ? Notice.maximumLines : 1))
    readyAlerts.removeFirst(batch.count)
    for delivery in batch where !pendingAlerts.contains(delivery.id) { activeAlerts.remove(delivery.id) }
    return batch.filter { pendingAlerts.contains($0.id) }
  }

  private func setAlarm(_ time: Duration) {
    if let alarm, alarm.time <= time { return }
    alarm?.task.cancel()
    alarm = (time, Task(executorPreference: loop) { await self.ring(at: time) })
  }

  private func ring(at time: Duration) async {
    try? await loop.sleep(for: max(time - now, .milliseconds(1)))
    if Task.isCancelled { return }
    alarm = nil
    sendNext()
  }

  private func reportCheckpoint() async {
    if case .log(let first) = undelivered.keys.min() {
      await onCheckpoint(first - 1)
    } else {
      await onCheckpoint(position)
    }
  }

  private func describe(_ event: LoggedEvent) async -> JSON {
    await JobEndData.of(event, in: store, for: hook)
  }

  private func compose(_ batch: [Delivery]) async -> WebhookMessage {
    if batch.count == 1, let data = batch[0].data {
      guard let headline = batch[0].countHeadline else { return hook.message(id: batch[0].id, data: data) }
      return hook.message(
        id: batch[0].id, Notice(summary: headline, examples: [data], count: 1, link: await hook.dashboard()))
    }
    let burst = JobBurst(events: batch.compactMap(\.event))
    var examples: [JSON] = burst.events.isEmpty ? batch.compactMap(\.data) : []
    for event in burst.examples { examples.append(await describe(event)) }
    let notice = Notice(
      summary: burst.events.isEmpty ? "\(batch.count) alerts" : burst.headline, examples: examples, count: batch.count,
      remarks: batch.compactMap(\.countHeadline), link: await hook.dashboard())
    return hook.message(id: "\(batch[0].id)+\(batch.count - 1)", notice)
  }

  /// Sends one request for some jobs or some alerts, and makes them ready again if it fails.
  private func attempt(_ deliveries: [Delivery]) async {
    var batch = deliveries
    let first = batch[0]
    if batch.count == 1, let event = first.event, case .none = first.data { batch[0].data = await describe(event) }
    silentSince = silentSince ?? now
    var request = await hook.request(for: compose(batch))
    let recipients = request.recipients
    let failure = await courier.send(&request, isRetry: first.attempts > 0)
    let hasReachedSome = request.recipients != recipients
    if failure?.hasResponse != false { silentSince = nil }
    requestsInFlight -= 1
    pace.record(hasReachedSome ? nil : failure, jobs: first.event == nil ? 0 : batch.count, at: now)
    if let failure, failure.isGone, !isDisabled {
      (isDisabled, problem) = (true, failure.reason)
      logger.error("webhook disabled until the node restarts, because the receiver returned 410 Gone")
    }
    sendNext()
    if Task.isCancelled { return }
    if let failure, !hasReachedSome {
      await retry(batch, after: failure)
    } else {
      note(failure, of: first)
      if let failure { await retryRemainingRecipients(of: request, batch, after: failure) }
      if Task.isCancelled { return }
      delivered += batch.count
      await finish(batch)
    }
    tasks[first.source] = nil
    sendNext()
  }

  /// Updates the status after an attempt.
  private func note(_ failure: DeliveryFailure?, of delivery: Delivery) {
    if failure != nil { failures += 1 }
    if isDisabled { return }
    if let failure, problem == nil {
      logger.warning("webhook delivery failed; retrying", metadata: metadata(failure, of: delivery))
    } else if failure == nil, problem != nil {
      logger.info("webhook delivery recovered")
    }
    problem = failure?.reason
  }

  private func metadata(_ failure: DeliveryFailure, of delivery: Delivery) -> Logger.Metadata {
    var metadata: Logger.Metadata = ["reason": "\(failure.reason)"]
    if let job = delivery.event?.job { metadata["job"] = "\(job)" } else { metadata["alert"] = "\(delivery.id)" }
    return metadata
  }

  /// Repeats a mail for the recipients that lack it. It bypasses the pace, so that it delays no other mail.
  private func retryRemainingRecipients(of mail: WebhookRequest, _ batch: [Delivery], after first: DeliveryFailure)
    async
  {
    var (request, failure) = (mail, first)
    // One attempt follows even a permanent refusal, which may apply to one node only.
    for attempts in 1..<Self.attemptsForRemainingRecipients where attempts == 1 || !failure.isPermanent {
      let pause = Backoff().pause(after: attempts, fraction: .random(in: 0..<1))
      guard (try? await loop.sleep(for: pause)) != nil else { return }
      let next = await courier.send(&request, isRetry: true)
      if Task.isCancelled { return }
      note(next, of: batch[0])
      guard let next else { return }
      failure = next
    }
    givenUp += batch.count
    logger.error("mail abandoned for some recipients", metadata: metadata(failure, of: batch[0]))
  }

  private func retry(_ failed: [Delivery], after failure: DeliveryFailure) async {
    note(failure, of: failed[0])
    if isDisabled { return }
    let job = failed[0].event?.job
    var batch = failed
    // Messages wait for as long as this node lacks the means to send them.
    let limit = hook.obstacle == nil ? Self.maximumAttempts : Self.maximumAttempts - 1
    // The pause after a permanent refusal is that of three attempts.
    for index in batch.indices {
      batch[index].attempts = min(batch[index].attempts + (failure.isPermanent ? 3 : 1), limit)
    }
    let abandoned = batch.filter { $0.attempts >= Self.maximumAttempts }
    if !abandoned.isEmpty {
      givenUp += abandoned.count
      logger.error("webhook delivery abandoned after the last attempt", metadata: metadata(failure, of: failed[0]))
      await finish(abandoned)
    }
    batch.removeAll { $0.attempts >= Self.maximumAttempts }
    guard let attempts = batch.map(\.attempts).min() else { return }
    // The pace already holds the next request, and a backoff would let jobs overtake the alert.
    let keepsTurn = job == nil && failure.isRateLimit && attempts <= Self.attemptsWithoutBackoff
    if keepsTurn { return readyAlerts.prepend(contentsOf: batch) }
    var pause = Backoff().pause(after: attempts, fraction: .random(in: 0..<1))
    if failure.isPermanent {
      (pause, refusals[failed[0].source]) = (DeliveryFailure.pauseAfterPermanent, failure.reason)
    }
    defer { refusals[failed[0].source] = nil }
    guard (try? await loop.sleep(for: pause)) != nil else { return }
    if job == nil { readyAlerts.append(contentsOf: batch) } else { readyJobs.append(contentsOf: batch) }
  }

  private func finish(_ batch: [Delivery]) async {
    guard batch[0].event == nil else { return await settle(batch.map(\.source)) }
    let ids = batch.map(\.id)
    pendingAlerts.subtract(ids)
    activeAlerts.subtract(ids)
    finishedAlerts.formUnion(ids)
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
}
