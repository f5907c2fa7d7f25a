import ExactText

// Exports a whole store page by page without blocking its writers.
//
// A job moves forward: created, then queued or running, then ended. Reading the three groups in that order therefore
// visits every job at least once, even if it advances between two pages or before another process resumes the export;
// it may then be visited twice. The exception is an ended job that is retried during the export: it moves back to a
// group that may have been read already, and can be missed.

/// One of the three phases of an export, in reading order.
public enum ExportPart: String, CaseIterable, Sendable {
  /// Created and never queued, oldest first.
  case created
  /// Queued or running, in the order of the queues. The raw value is a former name of this case; it stays because saved
  /// export positions contain it.
  case queuedOrRunning = "in-line"
  /// Ended, oldest first.
  case ended

  /// The statuses of its jobs.
  public var statuses: [JobStatus] {
    switch self {
    case .created: [.created]
    case .queuedOrRunning: [.queued, .running]
    case .ended: [.completed, .failed, .timeout]
    }
  }

  /// The following phase; `nil` after the last.
  public var next: ExportPart? {
    switch self {
    case .created: .queuedOrRunning
    case .queuedOrRunning: .ended
    case .ended: nil
    }
  }
}

/// The cursor of an export. Its text form, such as `ended:1790000000000:17`, lets another process resume.
public struct ExportPosition: Hashable, Sendable, CustomStringConvertible {
  /// The phase being read.
  public let part: ExportPart
  /// The store's sort key of the last exported job; empty at the start of a phase.
  public let place: [Int64]

  /// Creates a position, by default at the start of the phase.
  public init(_ part: ExportPart, place: [Int64] = []) {
    self.part = part
    self.place = place
  }

  /// The position at which a full export begins.
  public static let start = ExportPosition(.created)

  /// Reads what `description` wrote.
  public init?(_ text: String) {
    let words = text.fields(separatedBy: ":", keepingEmpty: true)
    let numbers = words.dropFirst().compactMap { Int64($0) }
    guard let part = ExportPart(exactly: words[0]), numbers.count == words.count - 1 else { return nil }
    self.init(part, place: numbers)
  }

  public var description: String { ([part.rawValue] + place.map { "\($0)" }).joined(separator: ":") }
}
