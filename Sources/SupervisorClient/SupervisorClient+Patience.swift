import JSONRPC

extension SupervisorClient {
  /// What the command line adds to `Limits.patience`.
  package struct Retries: Sendable {
    /// Whether the user has asked for the patience. It then needs no earlier response, and also outlasts refusals that
    /// are no outage.
    package var areRequested = false
    /// Whether a node has responded at these endpoints to another client.
    package var isNodeKnown: @Sendable () -> Bool = { false }
    /// Called after the first response of each endpoint.
    package var onFirstResponse: @Sendable (Endpoint) -> Void = { _ in }
    package var onRetry: @Sendable (ClientError) -> Void = { _ in }
  }

  /// A failure after this long without one belongs to another outage.
  private static let outageGap = Duration.seconds(5)

  /// Repeats a call with the same parameters for as long as that is safe, and returns its last outcome.
  func patientAnswer(to method: String, _ params: JSON) async throws(ClientError) -> Answer {
    let waitsForJob = JobWait.subject(of: method, params) != nil
    // The id makes a run repeatable.
    let isSafe =
      MethodSets.repeatable.contains(method) || waitsForJob
      || method == "template.run" && params.callFields["id"]?.stringValue != nil
    while true {
      let begun = ContinuousClock.now
      let outcome: Result<Answer, ClientError>
      do { outcome = .success(try await answerOnce(to: method, params, timeout: nil)) } catch {
        outcome = .failure(error)
      }
      guard let outage = outage(in: outcome, of: method, isSafe: isSafe), await expectsNode else {
        return try outcome.get()
      }
      let now = ContinuousClock.now
      // A wait that has lasted this long has met another outage.
      let isLongWait = waitsForJob && begun.duration(to: now) > .seconds(60)
      let known = outages[method].flatMap { isLongWait || $0.upperBound + Self.outageGap < begun ? nil : $0 }
      let start = known?.lowerBound ?? now
      outages[method] = start...now
      let rest = limits.patience - start.duration(to: now)
      guard rest > .zero else { return try outcome.get() }
      limits.retries.onRetry(outage)
      guard (try? await loop.sleep(for: min(rest, .milliseconds(.random(in: 400...800))))) != nil else {
        throw .cancelled
      }
    }
  }

  /// Whether there is reason to think that the endpoints are right, so that waiting can help.
  private var expectsNode: Bool {
    get async { await transport.hasResponses || limits.retries.areRequested || limits.retries.isNodeKnown() }
  }

  private func outage(in outcome: Result<Answer, ClientError>, of method: String, isSafe: Bool) -> ClientError? {
    let errors: [ClientError] =
      switch outcome {
      case .failure(let error): [error]
      // These succeed as calls, with an error for each job that was not accepted.
      case .success(let answer):
        ["jobs.submit", "jobs.start"].contains(method) ? Self.refusals(among: answer.result) : []
      }
    return errors.first { $0.mayPass(isSafe: isSafe) && (limits.retries.areRequested || !$0.isLastingRefusal) }
  }

  static func refusals(among outcomes: JSON) -> [ClientError] {
    (outcomes.arrayValue ?? []).compactMap { $0["error"] }.map {
      ClientError.rpc(code: Int($0["code"]?.intValue ?? 0), message: $0["message"]?.stringValue ?? "", data: $0["data"])
    }
  }
}

extension ClientError {
  /// Whether a node that works has said "try again later" for a reason that no failover or restart removes.
  package var isLastingRefusal: Bool {
    guard case .rpc(code: ErrorCode.unavailable, _, let data) = self else { return false }
    return data?["cause"] == "caller_limit" || data?["cause"] == "incomplete_output"
  }
}
