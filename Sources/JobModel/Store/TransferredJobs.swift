import ExactText
import Wire

/// Names one offer of one job to one node.
public struct TransferID: Hashable, Sendable {
  /// 32 hexadecimal digits.
  public let rawValue: String

  package static func random() -> TransferID {
    let bytes = (0..<2).flatMap { _ in UInt64.random(in: 0...(.max)).wireBytes }
    return TransferID(trusted: bytes.hexadecimal)
  }

  /// Wraps an existing ID without validating it.
  public init(trusted text: String) { rawValue = text }
}

/// The giver's record of a moved job, kept until the receiver acknowledges the move.
public struct MovedJob: Hashable, Sendable {
  /// The offer under which the job moved.
  public let transfer: TransferID
  /// The job, which the giver no longer stores.
  public let job: JobID
  /// The runner that changed owner.
  public let runner: RunnerName
  /// The node to which the job now belongs.
  public let receiver: NodeName

  /// Creates the record of a decision to move a job.
  public init(transfer: TransferID, job: JobID, runner: RunnerName, receiver: NodeName) {
    self.transfer = transfer
    self.job = job
    self.runner = runner
    self.receiver = receiver
  }
}

/// A job that the receiver has staged until it learns the giver's decision.
public struct IncomingJob: Hashable, Sendable {
  /// The offer under which to claim the job.
  public let transfer: TransferID
  /// The record at the time of the offer, including its position.
  public let record: JobRecord
  /// The node that offered the job and decides whether it moves.
  public let giver: NodeName
  /// The job's history, as `JobEvent` lines.
  public let history: String
  /// The output of earlier attempts; dropped from memory once it is stored.
  public package(set) var pieces: [AttemptPiece]

  /// Creates a job to stage from the contents of an offer.
  public init(
    transfer: TransferID, record: JobRecord, giver: NodeName, history: String = "", pieces: [AttemptPiece] = []
  ) {
    self.transfer = transfer
    self.record = record
    self.giver = giver
    self.history = history
    self.pieces = pieces
  }
}

/// A piece of the output of one of a job's attempts.
public struct AttemptPiece: Hashable, Sendable {
  /// The number of the attempt that wrote it, from 1.
  public let attempt: Int
  /// The output and its sequence number within the attempt.
  public let piece: OutputPiece

  /// Tags a piece with its attempt.
  public init(attempt: Int, piece: OutputPiece) {
    self.attempt = attempt
    self.piece = piece
  }
}
