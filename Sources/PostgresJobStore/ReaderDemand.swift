/// Decides for how long reader connections stay open.
///
/// They linger for as long as the demand has lasted, within bounds. An occasional listing therefore holds a connection
/// only briefly, while a client that keeps reading pays for few connects.
struct ReaderDemand {
  static var linger: ClosedRange<Duration> { .milliseconds(250) ... .seconds(10) }
  /// Well above what a node's own polls read.
  static var busyReadsPerSecond: Int { 25 }

  private var spell: ClosedRange<ContinuousClock.Instant>?
  /// The reads of the current second.
  private var reads = 0
  private var secondEnd: ContinuousClock.Instant?

  /// Counts a read, and returns whether reads are too frequent to share the writer's connection.
  mutating func countRead(at now: ContinuousClock.Instant) -> Bool {
    if secondEnd.map({ now >= $0 }) ?? true { (secondEnd, reads) = (now + .seconds(1), 0) }
    reads += 1
    return reads > Self.busyReadsPerSecond
  }

  mutating func note(at now: ContinuousClock.Instant) {
    let start = spell.flatMap { now < $0.upperBound + Self.linger.upperBound ? $0.lowerBound : nil }
    spell = (start ?? now)...now
  }

  func hasEnded(at now: ContinuousClock.Instant) -> Bool {
    guard let spell else { return true }
    let length = spell.upperBound - spell.lowerBound
    return now >= spell.upperBound + min(max(length, Self.linger.lowerBound), Self.linger.upperBound)
  }
}
