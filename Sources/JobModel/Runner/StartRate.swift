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

  package var span: Duration { .milliseconds(Int64((seconds * 1000).rounded())) }
}

extension StartRate {
  /// The encoding for stores and records: `10,60.0`.
  package var text: String { "\(starts),\(seconds)" }

  /// Parses `text`; returns `nil` if it is malformed or out of range.
  package init?(text: String) {
    let parts = text.fields(separatedBy: ",")
    guard parts.count == 2, let starts = Int(parts[0]), let seconds = Double(parts[1]), Self.starts.contains(starts),
      Self.spans.contains(seconds)
    else { return nil }
    self.init(starts: starts, seconds: seconds)
  }
}
