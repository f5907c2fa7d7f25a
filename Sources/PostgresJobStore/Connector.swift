import EventLoop

/// Holds one connection, and reconnects automatically until it is closed. Use it on its loop only.
///
/// Losing an idle connection is not an outage: the connector reconnects at once, and reports only if that fails.
final class Connector: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  let loop: EventLoop
  private let open: () async throws(PostgresError) -> PostgresConnection
  /// Prepares a fresh connection for use.
  private let setUp: (PostgresConnection) async throws(PostgresError) -> Void
  private let onConnect: () -> Void
  private let onFailure: (PostgresError) -> Void
  private var current: PostgresConnection?
  /// The connection, while there is one that has not ended.
  var connection: PostgresConnection? { current?.end == nil ? current : nil }
  var isMissing: Bool { connection == nil && !isParked }
  /// The number of calls in flight, maintained by the callers.
  var activeCalls = 0
  /// How long the current call has been in flight.
  private var busyTime: Duration { connection?.busySince?.duration(to: .now) ?? .zero }
  /// An estimate of the work ahead of a new call. A slow call tends to stay slow, so each 100 ms of its age counts as
  /// one more call.
  var load: Int { max(activeCalls, connection?.busySince == nil ? 0 : 1) + Int(busyTime / .milliseconds(100)) }
  /// Whether the connector is connected, and is idle or has been busy for less than `time`.
  func isAnswering(within time: Duration) -> Bool { connection != nil && busyTime < time }
  /// Why connecting failed; `nil` while connected and during the first attempt to reconnect.
  private(set) var outage: PostgresError? = .notConnected("not connected yet")
  private var task: Task<Void, Never>?
  /// Resumed when the connection has ended, `retryNow` is called, or the connector is closed.
  private let changes: Waiters
  /// Why the connection that was used last has ended.
  private var lastEndReason: PostgresError?
  private var skipsBackoff = false
  private var isClosed = false
  /// Whether the connector stays disconnected until `wake`.
  private(set) var isParked = false

  /// - Parameters:
  ///   - setUp: prepares a new connection, and throws if it is unusable.
  ///   - onFailure: called after each failed attempt to connect.
  init(
    on loop: EventLoop, open: @escaping () async throws(PostgresError) -> PostgresConnection,
    setUp: @escaping (PostgresConnection) async throws(PostgresError) -> Void, onConnect: @escaping () -> Void,
    onFailure: @escaping (PostgresError) -> Void
  ) {
    self.loop = loop
    changes = Waiters(on: loop)
    self.open = open
    self.setUp = setUp
    self.onConnect = onConnect
    self.onFailure = onFailure
  }

  /// Whether `start` has been called.
  var isStarted: Bool { task != nil }

  func start() { task = Task(executorPreference: loop) { await self.run() } }

  private func run() async {
    var pause = RetryDelay(from: .milliseconds(20), upTo: .seconds(1))
    while !isClosed {
      await changes.wait(while: { isParked && !isClosed })
      guard !isClosed else { return }
      do throws(PostgresError) {
        let fresh = try await open()
        defer { fresh.close() }
        guard !isClosed else { return }
        try await setUp(fresh)
        if let error = fresh.end { throw error }
        guard !isClosed, !isParked else { continue }
        let start = ContinuousClock.now
        let end = await use(fresh)
        // Back off if the connection ended right after it opened.
        guard end == Self.parked || start.duration(to: .now) > .milliseconds(500) else { throw end }
        pause.reset()
      } catch {
        guard !isClosed else { return }
        outage = error
        onFailure(error)
        await backOff(pause.next())
      }
    }
  }

  private func backOff(_ time: Duration) async {
    skipsBackoff = false
    await changes.waitUnlessCancelled(while: { !skipsBackoff && !isClosed }, atMost: time)
  }

  /// Skips the current backoff, because another connector has reached the server.
  func retryNow() {
    skipsBackoff = true
    changes.resumeAll()
  }

  /// Makes a connection available and waits until it ends.
  /// - Returns: why it ended.
  private func use(_ fresh: PostgresConnection) async -> PostgresError {
    current = fresh
    outage = nil
    lastEndReason = nil
    fresh.onEnd = { [weak self] reason in
      self?.lastEndReason = reason
      self?.changes.resumeAll()
    }
    onConnect()
    await changes.wait(while: { lastEndReason == nil && !isClosed })
    current = nil
    return lastEndReason ?? .lost("the connection was closed")
  }

  /// Closes `used` if it is still the current connection, and reconnects, possibly to another host.
  func replace(_ used: PostgresConnection, because error: PostgresError) {
    guard current === used else { return }
    let onEnd = used.onEnd
    used.close()
    onEnd?(error)
  }

  private static var parked: PostgresError { .notConnected("not connected") }

  /// Closes the connection until `wake`.
  func park() {
    isParked = true
    if let current { replace(current, because: Self.parked) }
    outage = Self.parked
  }

  func wake() {
    guard isParked else { return }
    (isParked, outage) = (false, nil)
    retryNow()
  }

  /// Closes the connection and stops reconnecting. Call `close` afterwards.
  func end() {
    guard !isClosed else { return }
    isClosed = true
    current?.close()
    changes.resumeAll()
  }

  /// Ends the connector and waits for its task to finish.
  func close() async {
    end()
    // Abandon a connection attempt in progress.
    task?.cancel()
    await task?.value
  }
}
