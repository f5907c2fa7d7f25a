/// The timeouts of `HTTPServerConfiguration` in milliseconds, as the loop counts them.
struct TimeoutsInMilliseconds: Sendable {
  let idle: UInt64
  let header: UInt64
  let body: UInt64
  let halfCloseGrace: UInt64
  let linger: UInt64
  let ping: UInt64
  /// How long a WebSocket client may leave output unread.
  let unread: UInt64
  /// The minimum rate at which a client must send a body or read a response.
  let bytesPerSecond: UInt64
  let unauthenticatedBytesPerSecond: UInt64

  init(_ configuration: HTTPServerConfiguration) {
    idle = configuration.idleTimeout.milliseconds
    header = configuration.headerTimeout.milliseconds
    body = configuration.bodyTimeout.milliseconds
    halfCloseGrace = configuration.halfCloseGrace.milliseconds
    linger = configuration.lingerTimeout.milliseconds
    ping = configuration.pingInterval.milliseconds
    unread = configuration.unreadTimeout.milliseconds
    bytesPerSecond = UInt64(max(1, configuration.minimumBodyBytesPerSecond))
    unauthenticatedBytesPerSecond = UInt64(max(1, configuration.minimumUnauthenticatedBytesPerSecond))
  }

  /// The time between sweeps: a quarter of the shortest HTTP timeout, clamped to between 10 ms and 1 s.
  var sweepInterval: UInt64 {
    min(1000, max(10, min(idle, header, body, halfCloseGrace, linger) / 4))
  }
}

extension Duration {
  var milliseconds: UInt64 {
    let (seconds, attoseconds) = components
    return UInt64(max(0, seconds * 1000 + attoseconds / 1_000_000_000_000_000))
  }
}

/// The pending timeouts of one connection, in milliseconds of the loop's clock.
///
/// A periodic sweep over all connections compares them with the clock, so a request needs no timer of its own.
struct ConnectionDeadlines: Sendable {
  enum Event { case idle, head, body, halfClosed, lingering, stalledWrite }

  /// The timeout that `readDeadline` stands for: `idle`, `head` or `body`.
  private var reading: Event?
  private var readDeadline = UInt64.max
  private var bodyStart: UInt64 = 0
  private var halfCloseDeadline = UInt64.max
  private var lingerDeadline = UInt64.max
  private var writeDeadline = UInt64.max
  /// The time beyond which progress no longer extends `writeDeadline`.
  private var writeDeadlineCap = UInt64.max
  private var writeTimeout: UInt64 = 0
  /// The bytes that were queued when `writeDeadline` was last set.
  private var unwritten = 0

  /// When the idle timeout expires; `nil` if it is not armed.
  var idleDeadline: UInt64? { reading == .idle ? readDeadline : nil }

  mutating func idle(until deadline: UInt64) {
    reading = .idle
    readDeadline = deadline
  }

  /// Sets the deadline for the request's head, counted from its first byte. Further bytes do not extend it, so a client
  /// cannot hold the connection by sending the head slowly (a Slowloris attack).
  mutating func readingHead(now: UInt64, timeout: UInt64) {
    guard reading != .head else { return }
    reading = .head
    readDeadline = now + timeout
  }

  /// Sets the body deadline, which counts from the start of the body and extends as bytes arrive.
  /// - Parameter rate: the minimum transfer rate, in bytes per second.
  mutating func readingBody(now: UInt64, bytes: Int, timeout: UInt64, rate: UInt64) {
    if reading != .body { bodyStart = now }
    reading = .body
    readDeadline = bodyStart + timeout + UInt64(bytes) * 1000 / rate
  }

  mutating func stopReading() { reading = nil }

  /// Sets when to abandon work for a half-closed peer; `.max` means never.
  mutating func halfClosed(until deadline: UInt64) { halfCloseDeadline = deadline }

  /// Sets how long to wait, after the last response, for the peer to close.
  mutating func lingering(until deadline: UInt64) {
    halfCloseDeadline = .max
    lingerDeadline = deadline
  }

  /// Starts the write deadline. It extends while the peer reads, but only as far as the average `rate` allows.
  /// - Parameter rate: the minimum transfer rate, in bytes per second.
  mutating func writing(now: UInt64, unwritten: Int, timeout: UInt64, rate: UInt64) {
    self.unwritten = unwritten
    writeTimeout = timeout
    writeDeadline = now + timeout
    writeDeadlineCap = now + timeout + UInt64(unwritten) * 1000 / rate
  }

  /// Clears the write deadline.
  mutating func written() { writeDeadline = .max }

  /// Returns the timeout that has expired, if any. Extends the write deadline if the peer has made progress.
  mutating func expired(now: UInt64, unwritten left: Int) -> Event? {
    if now >= writeDeadline {
      guard left < unwritten, now < writeDeadlineCap else { return .stalledWrite }
      unwritten = left
      writeDeadline = min(now + writeTimeout, writeDeadlineCap)
    }
    if now >= halfCloseDeadline { return .halfClosed }
    if now >= lingerDeadline { return .lingering }
    return now >= readDeadline ? reading : nil
  }
}
