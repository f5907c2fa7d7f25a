import JSONRPC

extension SupervisorClient {
  /// For how long calls without a timeout are repeated during an outage.
  package struct Patience: Sendable {
    let time: Duration
    let onRetry: @Sendable (ClientError) -> Void

    package init(_ time: Duration, onRetry: @escaping @Sendable (ClientError) -> Void) {
      (self.time, self.onRetry) = (time, onRetry)
    }
  }

  /// Repeats a call with the same parameters for as long as that is safe, and returns its last outcome.
  func answer(to method: String, _ params: JSON, with patience: Patience) async throws(ClientError) -> Answer {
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
      guard let outage = Self.outage(in: outcome, of: method, isSafe: isSafe) else {
        outageStarts[method] = nil
        return try outcome.get()
      }
      // A wait that has lasted this long has met another outage.
      if waitsForJob, begun.duration(to: .now) > .seconds(60) { outageStarts[method] = nil }
      let start = outageStarts[method] ?? .now
      outageStarts[method] = start
      let rest = patience.time - start.duration(to: .now)
      guard rest > .zero else { return try outcome.get() }
      patience.onRetry(outage)
      guard (try? await loop.sleep(for: min(rest, .milliseconds(.random(in: 400...800))))) != nil else {
        throw .cancelled
      }
    }
  }

  private static func outage(in outcome: Result<Answer, ClientError>, of method: String, isSafe: Bool) -> ClientError? {
    switch outcome {
    case .failure(let error): return error.mayPass(isSafe: isSafe) ? error : nil
    case .success(let answer):
      // These succeed as calls, with an error for each job that was not accepted.
      return method == "jobs.submit" || method == "jobs.start" ? outage(among: answer.result) : nil
    }
  }

  static func outage(among outcomes: JSON) -> ClientError? {
    (outcomes.arrayValue ?? []).lazy.compactMap { $0["error"] }.map {
      ClientError.rpc(code: Int($0["code"]?.intValue ?? 0), message: $0["message"]?.stringValue ?? "", data: $0["data"])
    }.first { $0.allowsFailover(isSafe: true) }
  }
}
