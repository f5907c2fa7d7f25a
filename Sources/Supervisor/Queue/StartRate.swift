import DequeModule

/// A sliding-window rate limit: at most `starts` job starts in any `seconds` seconds.
public struct StartRate: Hashable, Sendable {
  /// The valid range for the number of starts.
  public static let starts = 1...10_000
  /// The valid range for the window length, in seconds.
  public static let spans = 0.001...86_400.0

  /// The maximum number of starts per window.
  public let starts: Int
  /// The length of the window.
  public let seconds: Double

  /// Creates a rate limit. The caller checks the ranges.
  public init(starts: Int, seconds: Double) {
    self.starts = starts
    self.seconds = seconds
  }

  var span: Duration { .milliseconds(Int64((seconds * 1000).rounded())) }
}

extension StartRate {
  /// The encoding for stores and records: `10,60.0`.
  var text: String { "\(starts),\(seconds)" }

  /// Parses `text`; returns `nil` if it is malformed or out of range.
  init?(text: String) {
    let parts = text.fields(separatedBy: ",")
    guard parts.count == 2, let starts = Int(parts[0]), let seconds = Double(parts[1]), Self.starts.contains(starts),
      Self.spans.contains(seconds)
    else { return nil }
    self.init(starts: starts, seconds: seconds)
  }
}

/// The recent start times that are needed to enforce a `StartRate`.
struct RecentStarts: Sendable {
  private var starts = Deque<ContinuousClock.Instant>()
  /// When all recorded starts will have left the window.
  private(set) var end: ContinuousClock.Instant?

  /// Returns when the next start is allowed, or `nil` if it is allowed now.
  func opening(by rate: StartRate, at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    guard starts.count >= rate.starts else { return nil }
    let opening = starts[starts.count - rate.starts] + rate.span
    return opening > now ? opening : nil
  }

  /// Removes the last recorded start, which did not take place.
  mutating func refundStart() { _ = starts.popLast() }

  mutating func add(_ start: ContinuousClock.Instant, by rate: StartRate) {
    starts.append(start)
    if starts.count > rate.starts { starts.removeFirst(starts.count - rate.starts) }
    end = max(end ?? start, start + rate.span)
  }
}
