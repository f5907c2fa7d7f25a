import ArgumentParser
import Supervisor

/// A duration argument, in the syntax of `DurationText`.
struct TimeSpan: ExpressibleByArgument, Sendable {
  /// Describes the accepted syntax in error messages.
  static let expectation = DurationText.expectation

  let seconds: Double

  /// The duration in milliseconds; `nil` if it is longer than a century, too long to add to or subtract from a date.
  var milliseconds: Int64? { seconds <= 36_525 * 86_400 ? Int64((seconds * 1000).rounded()) : nil }

  init?(argument: String) {
    guard let seconds = DurationText.seconds(argument) else { return nil }
    self.seconds = seconds
  }
}
