import ExactText
import JobModel

/// A job's timeout as users write it on the command line and in files. The API takes only a number.
package enum TimeoutText {
  /// Completes "expected …".
  package static let expectation = "\(DurationText.expectation), or none"
  /// For a timeout of 0, which is easily mistaken for no limit.
  package static let zeroNotice = "0 selects the runner's default timeout; use none for the maximum, a year"

  package static func isNone(_ text: String) -> Bool { text.isExactly("none") }

  package static func text(_ seconds: Double) -> String { Int(exactly: seconds).map { "\($0) s" } ?? "\(seconds) s" }

  package static func seconds(_ text: String) -> Double? {
    isNone(text) ? Job.maximumTimeoutSeconds : DurationText.seconds(text)
  }
}
