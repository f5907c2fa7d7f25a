import EventLoop

/// A client's stream with its timeouts and counters: what HTTP and WebSocket connections have in common.
final class Transport {
  let stream: any DuplexStream
  let hangUp: HangUp
  var counters = ConnectionCounters()
  private let setup: ConnectionSetup
  private var deadlines = ConnectionDeadlines()
  private var now: UInt64 { setup.loop.nowMilliseconds }

  init(_ stream: any DuplexStream, setup: ConnectionSetup) {
    self.stream = stream
    self.setup = setup
    hangUp = HangUp(on: setup.loop)
  }

  func write(_ bytes: [UInt8]) {
    counters.bytesOut &+= UInt64(bytes.count)
    stream.write(bytes)
  }

  func expiredTimeout(now: UInt64) -> ConnectionDeadlines.Event? {
    deadlines.expired(now: now, unwritten: stream.queuedBytes)
  }

  /// When the idle timeout expires; `nil` if it is not armed.
  var idleDeadline: UInt64? { deadlines.idleDeadline }

  func armIdleTimeout() { deadlines.idle(until: now + setup.timeouts.idle) }

  func armHeadTimeout() { deadlines.readingHead(now: now, timeout: setup.timeouts.header) }

  /// Limits the time for a partly received body or message.
  /// - Parameter isAuthenticated: evaluated only for a large body, which an unauthenticated client must send faster.
  func armBodyTimeout(received bytes: Int, isAuthenticated: @autoclosure () -> Bool) {
    let isRestricted = bytes > setup.configuration.unauthenticatedRequestBytes && !isAuthenticated()
    let rate = isRestricted ? setup.timeouts.unauthenticatedBytesPerSecond : setup.timeouts.bytesPerSecond
    deadlines.readingBody(now: now, bytes: bytes, timeout: setup.timeouts.body, rate: rate)
  }

  /// Clears the idle, head or body timeout.
  func clearReadTimeout() { deadlines.stopReading() }

  /// Limits how long, in milliseconds, the peer may leave the queued output unread.
  func armWriteTimeout(_ timeout: UInt64) {
    deadlines.writing(now: now, unwritten: stream.queuedBytes, timeout: timeout, rate: setup.timeouts.bytesPerSecond)
  }

  func clearWriteTimeout() { deadlines.written() }

  /// Gives work in progress only a short grace period: a peer that has half-closed is most likely gone.
  func armHalfCloseTimeout() { deadlines.halfClosed(until: now + setup.timeouts.halfCloseGrace) }

  func clearHalfCloseTimeout() { deadlines.halfClosed(until: .max) }

  /// Limits how long to wait, after the last write, for the peer to close.
  func armLingerTimeout() { deadlines.lingering(until: now + setup.timeouts.linger) }
}
