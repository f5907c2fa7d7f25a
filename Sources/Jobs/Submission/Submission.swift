import Cluster
import Gossip
import JobModel

/// What the owner of some runners is asked to do with new jobs.
enum Submission: String, CaseIterable, WireValue {
  case create
  /// Creates and queues them.
  case submit
  /// Creates and queues one job, then waits for its result.
  case run
  /// As `create` and `submit`, all or none.
  case createTogether, submitTogether
  /// Only checks that their runners would accept them.
  case validate
}

/// The outcome of a `Submission`.
struct SubmissionReceipt: Sendable {
  /// One entry per job: its error, or `nil` if there was nothing wrong with it.
  var errors: [SupervisorError?]
  /// The result of a `run` without an error.
  var result: JobResult?
  /// The members that the owner could not ask about the ids and unique keys.
  var unchecked: [NodeName] = []
}

extension SubmissionReceipt: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(errors)
    writer.add(result)
    writer.add(unchecked)
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(errors: try reader.value(), result: try reader.value(JobResult?.self), unchecked: try reader.value())
  }
}

// Calls that hand new jobs to an owner. They use `accept` only where its receipt is needed.
extension Router {
  nonisolated func create(_ job: Job, at owner: Peer) async throws {
    guard needsReceipt(from: owner) else { return try await owner.call(Calls.create, job) }
    if let error = try await send([job], .create, to: owner).errors[0] { throw error }
  }

  nonisolated func run(_ job: Job, at owner: Peer) async throws -> JobResult {
    guard needsReceipt(from: owner) else { return try await owner.call(Calls.run, job) }
    let receipt = try await send([job], .run, to: owner)
    if let result = receipt.result { return result }
    throw receipt.errors[0] ?? .nodeUnavailable(nil, "the response has no result")
  }

  nonisolated func submit(_ jobs: [Job], starts: Bool, at owner: Peer) async throws -> [SupervisorError?] {
    guard needsReceipt(from: owner) else { return try await owner.call(Calls.submit, (jobs, starts: starts)) }
    return try await send(jobs, starts ? .submit : .create, to: owner).errors
  }

  nonisolated func send(_ jobs: [Job], _ kind: Submission, to owner: Peer) async throws -> SubmissionReceipt {
    let receipt = try await owner.call(Calls.accept, (jobs, kind))
    guard receipt.errors.count == jobs.count else {
      throw SupervisorError.nodeUnavailable(nil, "the response has the wrong number of jobs")
    }
    UncheckedMembers.note(receipt.unchecked)
    return receipt
  }

  private nonisolated func needsReceipt(from owner: Peer) -> Bool {
    isClustered && owner.name != node && UncheckedMembers.areWanted
  }
}
