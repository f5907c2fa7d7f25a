import EventLoop
import HTTPServer
import JSONRPC

/// Serves one WebSocket connection. Each message runs in its own task, so that a waiting call blocks no other.
actor RPCSession {
  /// The maximum number of messages handled concurrently.
  static let maximumCalls = 64
  /// How long a message waits for a slot while `maximumCalls` others are being handled: long enough to absorb a burst
  /// of short calls, without letting calls that wait for jobs block the connection.
  private static let slotTimeout = Duration.seconds(1)
  /// The bytes reserved per in-flight message, in addition to what its methods reserve.
  private static let reservedBytesPerMessage = 8192

  private let service: RPCWebSockets
  nonisolated var unownedExecutor: UnownedSerialExecutor { service.loop.asUnownedSerialExecutor() }
  private let connection: WebSocketConnection
  /// The request that opened the connection, for its client and origin.
  private let opening: HTTPRequest
  /// The key presented when the connection was opened, if any.
  private let bearer: String?
  private let subscriptions: Subscriptions
  /// The number of messages being handled, each of which occupies a slot.
  private var running = 0
  /// Whether a message timed out waiting for a slot, and no slot has been freed since. Further messages are then
  /// refused without waiting.
  private var isStuck = false
  private let slots: Waiters
  private var lastMessageNumber: UInt64 = 0

  init(_ service: RPCWebSockets, _ connection: WebSocketConnection, opening: HTTPRequest, bearer: String?) {
    self.service = service
    self.connection = connection
    self.opening = opening
    self.bearer = bearer
    subscriptions = Subscriptions(on: service.loop) { await connection.send($0) }
    slots = Waiters(on: service.loop)
  }

  /// Handles messages until the connection ends, then cancels and awaits all calls and subscriptions.
  func run() async {
    await withDiscardingTaskGroup { group in
      while let message = await connection.next() {
        guard message.isText else {
          await connection.close(.unsupportedData, "JSON-RPC is text")
          await connection.finish(message)
          break
        }
        if await acquireSlot(message.capacity) {
          // Calls must start in arrival order, so the next message waits while a large one is parsed off the loop.
          let parsed = message.bytes.count > ParsedBody.offloadThreshold ? Promise<Void>(on: service.loop) : nil
          group.addTask { await self.answer(message, parsed: parsed) }
          await parsed?.value()
        } else {
          await refuse(message)
        }
      }
      group.cancelAll()
      // Do this before the group awaits its calls: a call that waits for a blocked store ignores cancellation.
      await subscriptions.endAll()
    }
  }

  // MARK: Slots

  private func acquireSlot(_ capacity: BudgetShare) async -> Bool {
    let slotTimeout = isStuck ? .zero : Self.slotTimeout
    guard await slots.waitUnlessCancelled(while: { running >= Self.maximumCalls }, atMost: slotTimeout) else {
      isStuck = true
      return false
    }
    // One message may always run, even if the budget is exhausted.
    guard running == 0 || capacity.take(Self.reservedBytesPerMessage) else { return false }
    running += 1
    return true
  }

  private func releaseSlot() {
    running -= 1
    isStuck = false
    slots.resumeAll()
  }

  private func refuse(_ message: WebSocketMessage) async {
    // The scan only serves to find the request id, so it accepts no key.
    let find = { @Sendable [bytes = message.bytes] in SecretScan(bytes) { _ in false } }
    let scan = message.bytes.count > ParsedBody.offloadThreshold ? await service.parsing.run(find) : find()
    if !scan.isNotification {
      let error = JSONRPCError.unavailable(
        "too many calls on this connection (\(running)), or the node is short of request memory",
        retryAfterMilliseconds: 1000)
      await connection.send(error.answer(to: scan.id ?? .null))
    }
    await connection.finish(message)
  }

  // MARK: Answers

  /// - Parameter parsed: resolved once the message is parsed or has been rejected.
  private func answer(_ message: WebSocketMessage, parsed: Promise<Void>?) async {
    lastMessageNumber += 1
    let opener = Subscriptions.Opener(subscriptions, message: lastMessageNumber)
    let call = APICall(opening, bearer: bearer, capacity: message.capacity, subscriptions: opener)
    if await authenticate(message, call, parsed: parsed) {
      let (bytes, parsing) = (message.bytes, service.parsing)
      let scan = bytes.count > BatchScan.offloadThreshold ? await parsing.run { BatchScan(bytes) } : nil
      let answer = await service.dispatcher.dispatch(bytes, context: call, capacity: message.capacity, scan: scan) {
        parse in
        let body = await parsing.run(parse)
        parsed?.resolve(())
        return body
      }
      parsed?.resolve(())
      if !call.wrongKeys.isEmpty { await service.authenticator.delayResponse(call) }
      if let answer {
        await connection.send(answer.bytes, rest: answer.rest.map(Self.rest), capacity: message.capacity)
      }
      // The client now has the subscription ids, so events may follow.
      await subscriptions.begin(opener)
    }
    releaseSlot()
    await connection.finish(message)
  }

  /// Authenticates a large message before parsing. Sends any error response and returns `false` if it is rejected.
  private func authenticate(_ message: WebSocketMessage, _ call: APICall, parsed: Promise<Void>?) async -> Bool {
    guard await connection.needsKey(message) else { return true }
    await connection.setAwaitsKey(true)
    let judgement = await service.keys.judge(message.bytes, call)
    await connection.setAwaitsKey(false)
    switch judgement {
    case .needsNoKey: return true
    case .hasValidKey:
      message.capacity.markAuthenticated()
      return true
    case .refused(let response, let pause):
      parsed?.resolve(())
      if pause > .zero { try? await service.loop.sleep(for: pause) }
      if !response.body.isEmpty { await connection.send(response.body) }
      return false
    }
  }

  /// Adapts the streamed remainder of a JSON-RPC response to the type that the connection sends.
  private static func rest(_ rest: Answer.Rest) -> HTTPResponse.Rest {
    HTTPResponse.Rest(end: rest.end) { try await rest.next() }
  }
}
