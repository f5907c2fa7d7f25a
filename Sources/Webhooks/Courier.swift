import EventLoop
import Logging
import Supervisor

/// Makes the attempts of a `WebhookSender`, from this node or from the peers that a `DeliveryRoute` chooses.
actor Courier {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let hook: Webhook
  private let node: NodeName
  private let relay: WebhookRelay?
  private let logger: Logger
  private var route: DeliveryRoute
  /// Why this node's latest request failed.
  private var ownProblem = ""
  private let created = ContinuousClock.now
  private var now: Duration { created.duration(to: .now) }

  init(_ hook: Webhook, node: NodeName, relay: WebhookRelay?, on loop: EventLoop, logger: Logger) {
    (self.hook, self.node, self.relay, self.loop, self.logger) = (hook, node, relay, loop, logger)
    route = DeliveryRoute(from: node)
  }

  /// Makes one attempt, and removes from `request` the recipients that got the mail.
  /// - Returns: why it failed, or `nil` on success.
  func send(_ request: inout WebhookRequest, isRetry: Bool) async -> DeliveryFailure? {
    var attempt = route.begin(peers: relay?.carriers ?? [])
    request.isPatient = isRetry || attempt.nodes.count == 1
    while let sender = attempt.nodes.first {
      if Task.isCancelled { return DeliveryFailure(reason: "cancelled") }
      guard let response = await response(to: request, from: sender) else {
        route.record(.unavailable, in: &attempt, at: now)
        continue
      }
      let failure = DeliveryFailure(response, isMail: hook.mail != nil)
      if let failure, response.accepted.isEmpty {
        if sender == node { ownProblem = failure.reason }
        route.record(.failed(failure), in: &attempt, at: now)
        continue
      }
      // The route works, even if some recipients were refused.
      if sender != route.carrier { logNewCarrier(sender) }
      route.record(.delivered, in: &attempt, at: now)
      request.recipients.removeAll(where: response.accepted.contains)
      return failure
    }
    return attempt.failure
  }

  private func response(to request: WebhookRequest, from sender: NodeName) async -> WebhookResponse? {
    guard sender != node, let relay else { return await hook.send(request, on: loop) }
    do throws(SupervisorError) { return try await relay.send(request, from: sender) } catch {
      logger.debug("a peer did not take a webhook message", metadata: ["peer": "\(sender)", "reason": "\(error)"])
      return nil
    }
  }

  private func logNewCarrier(_ carrier: NodeName) {
    if carrier == node { return logger.info("this node delivers its webhook messages again") }
    logger.warning(
      "a peer delivers this node's webhook messages", metadata: ["peer": "\(carrier)", "reason": "\(ownProblem)"])
  }
}
