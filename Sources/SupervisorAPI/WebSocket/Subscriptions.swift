import EventLoop
import ExactText
import JSONRPC

/// The subscriptions of one WebSocket connection.
///
/// Each pulls the next event from its source only after the previous one has been written to the socket. No events
/// queue up here for a slow client: the source decides whether to keep them.
///
/// A pair of methods, such as `job.subscribe` and `job.unsubscribe`, is made by `Subscriptions.methods`:
/// ```swift
/// Subscriptions.methods("job", event: "job.event", parameters: ["job_id"]) {
///   (params, call) async throws(JSONRPCError) in
///   let events = try await history(of: try params.name("job_id"), call)
///   return { () async throws(JSONRPCError) in await events.next() }
/// }
/// ```
public actor Subscriptions {
  /// Waits for the next event; returns `nil` after the last. A thrown error is sent to the client and ends the
  /// subscription. The wait is cancelled when the subscription ends.
  public typealias Source = @Sendable () async throws(JSONRPCError) -> JSON?
  /// Creates the event source for a subscribe call. A thrown error becomes the call's response.
  public typealias Open = @Sendable (Params, APICall) async throws(JSONRPCError) -> Source

  /// The maximum number of active subscriptions per connection.
  static let maximumCount = 64

  private struct Subscription {
    /// The method name of its notifications, such as `job.event`.
    let event: String
    let source: Source
    /// The number of the message that subscribed. No event is sent until that message has been answered, because the
    /// client learns the subscription's id from the answer.
    let message: UInt64
    var task: Task<Void, Never>?
  }

  private let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let send: @Sendable ([UInt8]) async -> Bool
  private var subscriptions: [ExactText: Subscription] = [:]
  private var lastSubscriptionID: UInt64 = 0
  private var isEnded = false

  /// - Parameters:
  ///   - loop: the connection's event loop.
  ///   - send: sends a text message and waits until it is written to the socket. Returns `false` if the connection has
  ///     ended.
  init(on loop: EventLoop, send: @escaping @Sendable ([UInt8]) async -> Bool) {
    self.loop = loop
    self.send = send
  }

  /// Builds `NAME.subscribe`, which returns an id, and `NAME.unsubscribe`, which returns whether a subscription of this
  /// kind had that id.
  /// - Parameters:
  ///   - event: the method of the notifications.
  ///   - parameters: the positional parameters of `NAME.subscribe`.
  ///   - byName: its additional parameters, accepted by name only.
  ///   - admit: checks the call's key on arrival (`isNew` is true) and again before each event (`isNew` is false).
  ///   - open: checks the parameters and the key's permissions, and creates the source.
  public static func methods(
    _ name: String, event: String, parameters: [String] = [], byName: [String] = ["secret"],
    admit: @escaping @Sendable (Params, APICall, _ isNew: Bool) throws(JSONRPCError) -> Void = { _, _, _ in },
    open: @escaping Open
  ) -> [String: Method<APICall>] {
    [
      "\(name).subscribe": Method(parameters: parameters, byName: byName) {
        (params, call) async throws(JSONRPCError) in
        try admit(params, call, true)
        let subscriptions = try call.requireSubscriptions()
        let source = try await open(params, call)
        return .string(
          try await subscriptions.open(event) { () async throws(JSONRPCError) in
            let event = try await source()
            // The key may have been revoked since, or have expired.
            try admit(params, call, false)
            return event
          })
      },
      "\(name).unsubscribe": Method(parameters: ["subscription"], byName: ["secret"]) {
        (params, call) async throws(JSONRPCError) in
        try admit(params, call, true)
        let subscriptions = try call.requireSubscriptions()
        return .bool(await subscriptions.close(event, try params.string("subscription").shortened(toBytes: 256)))
      },
    ]
  }

  /// The handle through which the calls of one message subscribe and unsubscribe.
  struct Opener: Sendable {
    private let subscriptions: Subscriptions
    fileprivate let message: UInt64

    init(_ subscriptions: Subscriptions, message: UInt64) {
      self.subscriptions = subscriptions
      self.message = message
    }

    /// - Returns: the new subscription's id.
    func open(_ event: String, _ source: @escaping Source) async throws(JSONRPCError) -> String {
      try await subscriptions.add(event, source, message)
    }

    func close(_ event: String, _ id: String) async -> Bool { await subscriptions.remove(event, id) }
  }

  private func add(_ event: String, _ source: @escaping Source, _ message: UInt64) throws(JSONRPCError) -> String {
    guard !isEnded, subscriptions.count < Self.maximumCount else {
      throw .wrongState(
        "Not possible: a connection has at most \(Self.maximumCount) subscriptions",
        data: ["limit": .int(Int64(Self.maximumCount))])
    }
    lastSubscriptionID += 1
    let id = String(lastSubscriptionID)
    subscriptions[ExactText(id)] = Subscription(event: event, source: source, message: message)
    return id
  }

  private func remove(_ event: String, _ id: String) -> Bool {
    guard let subscription = subscriptions[ExactText(id)], subscription.event.isExactly(event) else { return false }
    subscriptions[ExactText(id)] = nil
    subscription.task?.cancel()
    return true
  }

  /// Starts the subscriptions that the calls of one message have made. To be called once the message's answer was sent.
  func begin(_ opener: Opener) {
    for (id, subscription) in subscriptions where subscription.message == opener.message && subscription.task == nil {
      subscriptions[id]!.task = Task(executorPreference: loop) { [self] in await forwardEvents(id, subscription) }
    }
  }

  /// Cancels all subscriptions, waits for their sources to finish, and rejects new ones from then on.
  func endAll() async {
    isEnded = true
    let tasks = subscriptions.values.compactMap(\.task)
    subscriptions = [:]
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
  }

  private func forwardEvents(_ id: ExactText, _ subscription: Subscription) async {
    do throws(JSONRPCError) {
      while let event = try await subscription.source(), subscriptions[id] != nil {
        guard await send(Self.notification(subscription.event, id, "result", event)) else { break }
      }
    } catch {
      if subscriptions[id] != nil { _ = await send(Self.notification(subscription.event, id, "error", error.json)) }
    }
    subscriptions[id] = nil
  }

  private static func notification(_ event: String, _ id: ExactText, _ kind: String, _ value: JSON) -> [UInt8] {
    let params: JSON = .object(JSONObject(members: [("subscription", .string(id.rawValue)), (kind, value)]))
    return (["jsonrpc": "2.0", "method": .string(event), "params": params] as JSON).serialized()
  }
}

extension APICall {
  /// - Throws: -32003 (wrong state) for a call over plain HTTP, which cannot deliver notifications.
  fileprivate func requireSubscriptions() throws(JSONRPCError) -> Subscriptions.Opener {
    if let subscriptions { return subscriptions }
    let reason = "a subscription needs a WebSocket (docs/reference/protocol.md)"
    throw .wrongState("Not possible: \(reason)", data: ["reason": .string(reason)])
  }
}
