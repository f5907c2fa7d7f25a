import JSONRPC
import Supervisor

/// Spans of time in a column of a table: `0.3s`, `42s`, `12m`, `5h`, `3d`.
enum ShortTime {
  /// - Parameter milliseconds: the duration; a negative one, caused by clock skew, counts as 0.
  static func text(_ milliseconds: Int64) -> String {
    let tenths = max(0, milliseconds) / 100
    if tenths < 100 { return "\(tenths / 10).\(tenths % 10)s" }
    let seconds = tenths / 10
    // Switch to the next larger unit only from 2 minutes, 2 hours and 2 days on.
    switch seconds {
    case ..<120: return "\(seconds)s"
    case ..<7200: return "\(seconds / 60)m"
    case ..<172_800: return "\(seconds / 3600)h"
    default: return "\(seconds / 86_400)d"
    }
  }

  /// Formats the time between two JSON timestamps; returns a dash if either is missing or invalid.
  static func between(_ start: JSON?, _ end: JSON?) -> String {
    guard let start = time(start), let end = time(end) else { return "-" }
    return text(end.milliseconds - start.milliseconds)
  }

  /// Formats a JSON number of seconds.
  static func seconds(_ number: JSON?) -> String {
    number?.doubleValue.flatMap { Int64(exactly: ($0 * 1000).rounded()) }.map(text) ?? "-"
  }

  /// Formats the time elapsed since a JSON timestamp.
  static func since(_ start: JSON?) -> String {
    time(start).map { text(Timestamp.now.milliseconds - $0.milliseconds) } ?? "-"
  }

  private static func time(_ json: JSON?) -> Timestamp? { json?.stringValue.flatMap { Timestamp(rfc3339: $0) } }
}
