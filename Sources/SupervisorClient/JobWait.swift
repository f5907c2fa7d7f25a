import JSONRPC

/// The state machine that decides how a call that waits for a job continues after a failure.
///
/// It asks any reachable node for the job by id. It resubmits the job only if every node that could have the job
/// reports it missing, and no earlier response has shown that it exists.
///
/// A *round* is one request, which `NodeTransport` tries at the endpoints in turn. A round is *silent* if it ends
/// without a response from a node.
struct JobWait: Sendable {
  enum Step: Hashable, Sendable {
    /// Ask again, by this method, after a pause.
    case ask(String, after: Duration, ClientNotice?)
    case fail(ClientError)
  }

  private static let run = "job.run"
  private static let result = "job.result"
  /// The pause between two rounds over all endpoints.
  private static let pause = Duration.seconds(1)
  /// How many rounds to try while no node is reachable, for example while the only node restarts.
  private static let maximumRounds = 10

  let job: String
  /// The number of endpoints that the client has.
  private let endpoints: Int
  /// Whether the call was one that creates the job.
  private let createsJob: Bool
  /// The method of the latest request: `job.run` or `job.result`.
  private var method: String
  /// Whether a node may have started the job. If so, the wait continues while nodes are unreachable or unavailable.
  private var mayHaveBegun = false
  /// Whether a response has shown that the job exists. If it is missing later, it was deleted or purged and must not
  /// run again.
  private var hasSeenJob = false
  /// The "unavailable" error with which a node rejected `job.run`, reported if no node turns out to have the job.
  private var refusal: ClientError?
  /// How often a rejected `job.run` proved to have created no job. The wait fails when this reaches `endpoints`.
  private var refusals = 0
  /// The consecutive rounds in which no node responded.
  private var silentRounds = 0
  /// How many times `job.run` failed with `ErrorCode.unreachable` without stating an outcome.
  private var runsWithUnknownOutcome = 0
  private var hasReportedUnreachable = false
  /// The error of the first round in which no node responded. It is reported as a notice, and becomes the wait's error
  /// if all nodes stay unreachable.
  private var loss: ClientError?

  init(_ method: String, job: String, endpoints: Int) {
    self.method = method
    self.job = job
    self.endpoints = endpoints
    createsJob = method == Self.run
  }

  /// Records that a response has shown that the job exists.
  mutating func sawJob() { hasSeenJob = true }

  /// Returns the next step after the latest request failed.
  /// - Parameter time: how long the request took.
  mutating func after(_ error: ClientError, lasting time: Duration) -> Step {
    switch error {
    case .cannotConnect, .notSecured:
      guard mayHaveBegun else { return .fail(error) }
      return afterSilentRound(error)
    case _ where error.isLoss:
      // A request that stayed open this long had reached a live node, so the silent rounds before it no longer count.
      if time >= Self.pause * Self.maximumRounds { silentRounds = 0 }
      (mayHaveBegun, refusal) = (true, nil)
      return afterSilentRound(error)
    case .rpc(code: ErrorCode.unreachable, let message, let data) where data?["outcome"] == "unknown":
      (mayHaveBegun, refusal, silentRounds) = (true, nil, 0)
      return afterUnreachableJob(message)
    case .rpc(code: ErrorCode.unreachable, let message, let data)
    where method == Self.run && data?["outcome"] != "not_done":
      // The error does not say that the call was not carried out (`not_done`), so the job may have started. Limit the
      // retries in case every `job.run` fails this way.
      runsWithUnknownOutcome += 1
      guard runsWithUnknownOutcome <= Self.maximumRounds else { return .fail(error) }
      (mayHaveBegun, refusal) = (true, nil)
      if data?["job"] != nil { sawJob() }
      return afterUnreachableJob(message)
    case .rpc(code: ErrorCode.unreachable, let message, let data) where method == Self.result && mayHaveBegun:
      // If the error names the job, it exists and is waiting for its runner's new owner.
      if data?["job"] != nil { sawJob() }
      silentRounds = 0
      return afterUnreachableJob(message)
    case .rpc(code: ErrorCode.unavailable, _, _), .httpStatus(_, status: 503, _):
      silentRounds = 0
      if method == Self.run {
        // The node may have accepted the job before it began to shut down.
        (refusal, mayHaveBegun) = (error, true)
        return askForResult()
      }
      return mayHaveBegun ? askForResult(after: Self.pause) : .fail(error)
    case .rpc(code: ErrorCode.notFound, _, _) where method == Self.result && createsJob && !hasSeenJob:
      // A node answers "not found" only if no reachable node has the job and no unreachable node can have it. The job
      // was therefore not created, and it is safe to submit it again.
      if let refusal {
        refusals += 1
        guard refusals < endpoints else { return .fail(refusal) }
      }
      (mayHaveBegun, refusal) = (false, nil)
      method = Self.run
      return .ask(Self.run, after: .zero, nil)
    default: return .fail(error)
    }
  }

  private mutating func afterUnreachableJob(_ reason: String) -> Step {
    defer { hasReportedUnreachable = true }
    return askForResult(after: Self.pause, hasReportedUnreachable ? nil : .jobUnreachable(job: job, reason: reason))
  }

  /// Handles a round in which no node responded. Only the first loss produces a notice.
  private mutating func afterSilentRound(_ error: ClientError) -> Step {
    silentRounds += 1
    guard silentRounds <= Self.maximumRounds else { return .fail(loss ?? error) }
    guard loss == nil else { return askForResult(after: Self.pause) }
    loss = error
    return askForResult(.waitResumed(job: job, reason: "\(error)"))
  }

  private mutating func askForResult(after pause: Duration = .zero, _ notice: ClientNotice? = nil) -> Step {
    method = Self.result
    return .ask(Self.result, after: pause, notice)
  }
}

extension JobWait {
  /// Returns the id of the job that a `job.run` or `job.result` call waits for, and the API key in its parameters.
  /// - Returns: `nil` for other methods, or if the call names no job.
  static func subject(of method: String, _ params: JSON) -> (job: String, secret: String?)? {
    guard method == run || method == result else { return nil }
    let fields = params.callFields
    let secret = (fields["secret"] ?? params["secret"])?.stringValue
    if method == result { return (fields.stringValue ?? fields["job_id"]?.stringValue).map { ($0, secret) } }
    return (fields["job"]?["id"] ?? fields["id"])?.stringValue.map { ($0, secret) }
  }
}

extension JSON {
  /// The object with the fields of a call, whether `params` is `{"params": fields}`, `[…, fields]` or the fields.
  var callFields: JSON { self["params"] ?? arrayValue?.last ?? self }
}
