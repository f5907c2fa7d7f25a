import EventLoop
import TLS

/// Manages a server's connections from accept(2) until their TLS handshake completes, fails or times out.
///
/// The rest of the server sees a connection only after its handshake succeeds. Make all calls on the loop.
final class TLSHandshakes {
  private struct Entry {
    let tcp: TCPStream
    let stream: TLSStream
    let failed: (TLSError) -> Void
    /// The budget reservation, released with the entry.
    let share: BudgetShare
    /// When the connection is reset, in milliseconds of the loop's clock.
    var deadline: UInt64
    /// Whether the handshake has failed and the connection stays open for the peer to read the error.
    var isLingering = false
    var discardedBytes = 0
  }

  private let loop: EventLoop
  private let timeouts: TimeoutsInMilliseconds
  /// The handshakes, keyed by an increasing sequence number.
  private var entries: [UInt64: Entry] = [:]
  private var lastNumber: UInt64 = 0
  /// A lower bound on the keys of `entries`.
  private var firstNumber: UInt64 = 1
  private let budget: SharedBudget
  private let work: SerialWork
  /// Runs while there are entries.
  private var sweeper: Timer?
  private(set) var counters = TLSHandshakeStatistics()

  /// How much input to read and drop from a peer after its handshake fails.
  private let maxDiscardedBytes: Int

  /// - Parameter work: computes the handshakes off the loop.
  init(loop: EventLoop, work: SerialWork, configuration: HTTPServerConfiguration) {
    self.loop = loop
    self.work = work
    timeouts = TimeoutsInMilliseconds(configuration)
    maxDiscardedBytes = configuration.maxDiscardedBytes
    budget = SharedBudget(limit: configuration.maxHandshakeBytes, unauthenticatedLimit: configuration.maxHandshakeBytes)
  }

  /// The memory reserved for handshakes in progress.
  var bytes: ByteBudget { budget.current }

  /// The number of connections whose handshake is in progress, or that linger after a failed one.
  var count: Int { entries.count }

  /// Starts a handshake, evicting the oldest ones if the budget is full.
  /// - Parameters:
  ///   - done: gets the stream once the handshake is done.
  ///   - failed: gets the error if the handshake fails or times out.
  func begin(
    _ tcp: TCPStream, _ context: TLSContext, done: @escaping (TLSStream) -> Void, failed: @escaping (TLSError) -> Void
  ) {
    let stream = TLSStream(accepting: tcp, context)
    let share = BudgetShare(of: budget)
    while !share.take(TLSStream.handshakeBytes), evictOldest() {}
    lastNumber += 1
    let id = lastNumber
    entries[id] = Entry(
      tcp: tcp, stream: stream, failed: failed, share: share, deadline: loop.nowMilliseconds + timeouts.header)
    startSweeping()
    stream.handshake(on: work) { [unowned self, unowned stream] error in
      guard let error else {
        entries[id] = nil
        counters.completed += 1
        if stream.isResumed { counters.resumed += 1 }
        stopSweepingIfIdle()
        return done(stream)
      }
      // The entry is already gone if `sweep` or `closeAll` closed the stream.
      guard entries[id] != nil else { return }
      report(error, failed)
      linger(id, error)
    }
  }

  /// Evicts the oldest handshake.
  /// - Returns: `false` if there was none.
  private func evictOldest() -> Bool {
    guard !entries.isEmpty else { return false }
    while entries[firstNumber] == nil { firstNumber += 1 }
    let oldest = entries.removeValue(forKey: firstNumber)!
    if !oldest.isLingering { countOverload() }
    oldest.stream.reset()
    return true
  }

  /// Counts a connection that was reset because of the connection limit or the handshake budget.
  func countOverload() { counters.failed["no_room", default: 0] += 1 }

  /// Resets all connections that have not completed their handshake.
  func closeAll() {
    for (id, entry) in entries {
      entries[id] = nil
      entry.stream.reset()
    }
    stopSweepingIfIdle()
  }

  private func report(_ error: TLSError, _ failed: (TLSError) -> Void) {
    counters.failed[error.label, default: 0] += 1
    failed(error)
  }

  /// Half-closes after a failed handshake and keeps reading, so that the peer receives the TLS alert or HTTP error.
  /// Closing at once would send a reset if the peer is still sending, and the reset could discard that message.
  private func linger(_ id: UInt64, _ error: TLSError) {
    switch error {
    case .transport, .truncated: return remove(id)
    default: break
    }
    guard let tcp = entries[id]?.tcp else { return }
    if error == .plainHTTP { tcp.write(Self.answerToPlainHTTP) }
    entries[id]?.isLingering = true
    entries[id]?.deadline = loop.nowMilliseconds + timeouts.linger
    tcp.startReading { [unowned self] event in
      guard case .bytes(let bytes) = event, discard(bytes.count, of: id) else { return remove(id) }
    }
    // This task ends at the latest when the sweep closes the connection.
    Task(executorPreference: loop) { try? await tcp.shutdownWrite() }
  }

  /// Counts dropped input, and returns whether the peer is still within `maxDiscardedBytes`.
  private func discard(_ bytes: Int, of id: UInt64) -> Bool {
    entries[id]?.discardedBytes += bytes
    return (entries[id]?.discardedBytes ?? .max) <= maxDiscardedBytes
  }

  private func remove(_ id: UInt64) {
    entries.removeValue(forKey: id)?.stream.close()
    stopSweepingIfIdle()
  }

  // MARK: Deadlines

  private func startSweeping() {
    guard sweeper == nil else { return }
    let sweeper = Timer(on: loop)
    self.sweeper = sweeper
    let pause = Duration.milliseconds(Int64(timeouts.sweepInterval))
    sweeper.schedule(after: pause, repeating: pause) { [unowned self] in sweep() }
  }

  private func stopSweepingIfIdle() {
    guard entries.isEmpty else { return }
    sweeper?.close()
    sweeper = nil
  }

  private func sweep() {
    let now = loop.nowMilliseconds
    for (id, entry) in entries where now >= entry.deadline {
      entries[id] = nil
      if !entry.isLingering { report(.timedOut, entry.failed) }
      entry.stream.reset()
    }
    stopSweepingIfIdle()
  }

  /// The plaintext response for a client that sent HTTP to the HTTPS port.
  private static let answerToPlainHTTP: [UInt8] = {
    let body = "this port speaks HTTPS: use https:// in place of http://\n"
    return Array(
      ("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: \(body.utf8.count)\r\n"
        + "Connection: close\r\n\r\n\(body)").utf8)
  }()
}
