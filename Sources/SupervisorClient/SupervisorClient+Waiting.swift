// Calls that wait for a job, possibly for hours and across node failures. The client periodically checks the job's
// status on the call's node and on another. It fails over if the node is silent, or if the job has ended but no
// response arrives.
import EventLoop
import JSONRPC
import Synchronization

extension SupervisorClient {
  /// Calls `job.run` or `job.result`, and follows the job by its id over the loss of any node (`JobWait`).
  func answer(
    waitingFor job: String, _ method: String, _ params: JSON, secret: String?, timeout: Duration?
  ) async throws(ClientError) -> Answer {
    let statusParams: JSON = .object(
      JSONObject(members: [("job_id", .string(job))] + (secret.map { [("secret", .string($0))] } ?? [])))
    // If `job.run` is continued as `job.result`, pass `wait_seconds` on, so that the wait still has a limit.
    var retryParams = statusParams.objectValue ?? [:]
    retryParams["wait_seconds"] = params.callFields["wait_seconds"]
    retryParams["allow_partial"] = params.callFields["allow_partial"]
    let deadline = timeout.map { SuspendingClock.now + $0 }
    var wait = JobWait(method, job: job, endpoints: transport.endpointCount)
    let state = WaitState()
    var next = method
    while true {
      let failure: ClientError
      let start = SuspendingClock.now
      do throws(ClientError) {
        let timeLeft = deadline.map { max(.zero, SuspendingClock.now.duration(to: $0)) }
        return try await monitoredCall(
          next, next == method ? params : .object(retryParams), status: statusParams, state, timeout: timeLeft)
      } catch { failure = error }
      if state.hasJob { wait.sawJob() }
      if case .rpc(code: ErrorCode.unavailable, _, _) = failure { state.isRefused.store(true, ordering: .relaxed) }
      if let timeout, let deadline, SuspendingClock.now >= deadline {
        guard case .timedOut(let endpoint, _) = failure else { throw failure }
        throw .timedOut(endpoint: endpoint, after: timeout)
      }
      switch wait.after(failure, lasting: start.duration(to: SuspendingClock.now)) {
      case .fail(let error): throw error
      case .ask(let method, after: let pause, let notice):
        if let notice { onNotice(notice) }
        if pause > .zero, (try? await loop.sleep(for: pause)) == nil { throw .cancelled }
        next = method
      }
    }
  }

  /// The state that a wait shares with its status checks, chiefly whether any response has shown that the job exists.
  private final class WaitState: Sendable {
    private let seen = Atomic(false)
    /// Whether a node rejected the call as temporarily unavailable, which brings the first status check forward.
    let isRefused = Atomic(false)
    private let hasNotified = Atomic(false)
    /// Returns `true` on the first call only, so that the notice is sent once.
    func claimNotice() -> Bool { !hasNotified.exchange(true, ordering: .relaxed) }
    var hasJob: Bool { seen.load(ordering: .relaxed) }
    func sawJob() { seen.store(true, ordering: .relaxed) }
  }

  private enum Event: Sendable {
    case ended(Result<Answer, ClientError>)
    /// The wait should fail over to another node.
    case failOver
    case monitorCancelled
  }

  /// Makes one waiting call while monitoring its node.
  private func monitoredCall(
    _ method: String, _ params: JSON, status: JSON, _ state: WaitState, timeout: Duration?
  ) async throws(ClientError) -> Answer {
    let tracker = NodeTransport.Tracker()
    let result = await withTaskGroup(of: Event.self) { group -> Result<Answer, ClientError> in
      defer { group.cancelAll() }
      group.addTask {
        do throws(ClientError) {
          return .ended(
            .success(try await self.plainAnswer(to: method, params, timeout: timeout) { $0.tracker = tracker }))
        } catch {
          return .ended(.failure(error))
        }
      }
      group.addTask { await self.watch(tracker, status, state) ? .failOver : .monitorCancelled }
      for await event in group {
        switch event {
        case .ended(let result): return result
        case .failOver:
          guard let endpoint = await self.transport.leave(tracker) else { continue }
          return .failure(.timedOut(endpoint: endpoint, after: self.limits.waitCheck))
        case .monitorCancelled: continue
        }
      }
      return .failure(.cancelled)
    }
    return try result.get()
  }

  /// Monitors a waiting call by asking its node, and another one, for the job's status every `Limits.waitCheck`. The
  /// next check comes sooner if neither responded and there are several endpoints.
  /// - Returns: `true` if the wait should fail over; `false` if cancelled.
  private func watch(_ tracker: NodeTransport.Tracker, _ params: JSON, _ state: WaitState) async -> Bool {
    var hasNotified = false
    var pause = state.isRefused.load(ordering: .relaxed) ? min(limits.hedgeDelay, limits.waitCheck) : limits.waitCheck
    while (try? await loop.sleep(for: pause)) != nil {
      pause = limits.waitCheck
      guard let index = tracker.current else { continue }
      let (start, moved) = (SuspendingClock.now, await tracker.movedBytes)
      async let own = queryJobStatus(params, state) { $0.only = index }
      async let other = jobStatus(params, state, besides: index)
      let (ownResult, otherResult) = (await own, await other)
      if Task.isCancelled { return false }
      switch (ownResult, otherResult) {
      case (.silent, .silent):
        if !hasNotified { onNotice(.silent(transport.endpoint(index), after: limits.checkTime, next: nil)) }
        hasNotified = true
        if transport.endpointCount > 1 { pause = min(pause, limits.recheck) }
      // Either the call's node is silent while another node answers, or the job has ended and the call should have
      // returned. Fail over in both cases, unless bytes of the call's response are still arriving.
      case (.silent, _), (.ended, _), (_, .ended):
        // If no bytes arrived during a check that took a second or more, `isStalled` need not wait another second.
        if ownResult == .silent, .now - start >= .seconds(1), tracker.current == index,
          await tracker.movedBytes == moved
        {
          return true
        }
        if await isStalled(tracker, at: index) { return true }
      case (.unfinished, _): break
      }
    }
    return false
  }

  /// Waits while a response is still arriving, however large it is or slow the link.
  /// - Returns: `true` after a second without progress; `false` if the call moved to another endpoint or was cancelled.
  private func isStalled(_ tracker: NodeTransport.Tracker, at index: Int) async -> Bool {
    var seen = await tracker.movedBytes
    while (try? await loop.sleep(for: .seconds(1))) != nil, tracker.current == index {
      let moved = await tracker.movedBytes
      if moved == seen { return true }
      seen = moved
    }
    return false
  }

  private enum StatusCheckResult: Sendable { case silent, unfinished, ended }

  /// Queries the job's status, starting at the endpoint after `index`; `.silent` if there is no other endpoint.
  private func jobStatus(_ params: JSON, _ state: WaitState, besides index: Int) async -> StatusCheckResult {
    guard transport.endpointCount > 1 else { return .silent }
    return await queryJobStatus(params, state) { $0.first = index + 1 }
  }

  /// Queries the job's status. An error response, such as "not found", still shows that the node is alive.
  private func queryJobStatus(
    _ params: JSON, _ state: WaitState, _ change: (inout NodeTransport.Request) -> Void
  ) async -> StatusCheckResult {
    do throws(ClientError) {
      let answer = try await plainAnswer(to: "job.status", params, timeout: limits.checkTime, change)
      guard case .string(let status)? = answer.result["status"] else { return .unfinished }
      state.sawJob()
      return ["completed", "failed", "timeout"].contains(status) ? .ended : .unfinished
    } catch {
      if case .rpc(code: ErrorCode.unavailable, let reason, _) = error, let job = params["job_id"]?.stringValue,
        state.claimNotice()
      {
        onNotice(.jobStatusUnavailable(job: job, reason: reason))
      }
      return error.isAnswer ? .unfinished : .silent
    }
  }
}
