import EventLoop

/// Reads the conditions, lists and skipped steps that decide whether a job runs.
package struct BranchSources: Sendable {
  let routing: any JobRouting
  let loop: EventLoop

  package init(routing: any JobRouting, loop: EventLoop) { (self.routing, self.loop) = (routing, loop) }

  private static let patience = Duration.seconds(10)

  private struct Unusable: Error { let reason: String }

  /// Fails if it is worth asking again.
  package func finding(for branch: Branch) async -> Result<BranchFinding, SupervisorError> {
    let answer = await loop.withTimeout(Self.patience) { () async -> Result<BranchFinding, SupervisorError> in
      do { return .success(try await read(branch)) } catch let fault as Unusable {
        return .success(.unusable(reason: fault.reason))
      } catch {
        return .failure(error as? SupervisorError ?? .store(.cancelled))
      }
    }
    return answer ?? .failure(.nodeUnavailable(nil, "job \(branch.sources[0]) could not be read in time"))
  }

  private func read(_ branch: Branch) async throws -> BranchFinding {
    let scope = JobScope(runners: branch.readableRunners.map { Set($0) })
    // Failures come first, so that no skip hides one.
    var decisive: [JobRecord] = []
    for case let id? in [branch.condition, branch.itemFrom?.list] {
      decisive.append(try await ended(id, scope))
      if decisive.last?.status != .completed { return .failedSource(id) }
    }
    if let source = decisive.first(where: \.isSkipped) { return .skip(reason: "job \(source.job.id) was skipped") }
    if let id = branch.condition {
      guard decisive[0].job.rules.isCondition else { throw Unusable(reason: "job \(id) is not a condition") }
      if decisive[0].result == .success("false") { return .skip(reason: "its condition is false") }
    }
    if let first = branch.skipWith.first, try await areSkipped(branch.skipWith, scope) {
      return .skip(reason: "job \(first) was skipped")
    }
    guard let source = branch.itemFrom, let list = decisive.last else { return .run }
    do throws(ListFault) { return .items(try await items(of: list, atMost: source.maximum)) } catch {
      if let failure = error.failure { throw failure }
      throw Unusable(reason: "the list from job \(source.list) \(error.remark)")
    }
  }

  private func areSkipped(_ ids: [JobID], _ scope: JobScope) async throws -> Bool {
    for id in ids where try await !ended(id, scope).isSkipped { return false }
    return true
  }

  /// Dependents may hear of an end before it is committed, so this waits for it.
  private func ended(_ id: JobID, _ scope: JobScope) async throws -> JobRecord {
    do throws(SupervisorError) {
      while true {
        let record = try await routing.record(id, of: scope)
        if record.status.isFinal { return record }
        _ = try await routing.result(id, of: scope)
      }
    } catch {
      switch error {
      case .store(.notFound), .outOfScope:
        throw Unusable(reason: "job \(id) was deleted, or the submitter's key has no access to its runner")
      default: throw error
      }
    }
  }

  /// A task's list is its return value, and that of any other job its standard output.
  private func items(of list: JobRecord, atMost maximum: Int) async throws(ListFault) -> [String] {
    guard !list.job.rules.allowsFailure else { throw ListFault("may be incomplete, because of allow_failure") }
    let isTask = list.job.executor == .task
    let bytes = if isTask { list.returnValue.map { Array($0) } ?? [] } else { try await stdout(of: list.job.id) }
    if MaskCounts.mayApply(to: bytes) {
      let history: [JobEvent]
      do { history = try await routing.details(list.job.id, of: .all).history } catch { throw ListFault(error) }
      if let masked = history.masked(inAttempt: list.attempt), (isTask ? masked.result : masked.stdout) > 0 {
        throw ListFault("contains a secret, which was replaced by ***")
      }
    }
    return try isTask
      ? ComputedList.items(ofJSON: bytes, atMost: maximum) : ComputedList.items(of: bytes, atMost: maximum)
  }

  private func stdout(of id: JobID) async throws(ListFault) -> [UInt8] {
    var bytes: [UInt8] = []
    while bytes.count <= ComputedList.maximumBytes {
      let (request, part): (OutputRequest, OutputPart.Stream)
      request = OutputRequest(stdout: bytes.count, limit: 1 << 20)
      do {
        part = try await routing.askStore(having: id) { try await $0.call(Calls.output, (id, of: .all, request)) }
          .stdout
      } catch { throw ListFault(error) }
      guard part.dropped == 0 else { throw ListFault("is truncated, because it exceeds jobs.max_output_bytes") }
      bytes += part.bytes
      if part.isAtEnd || part.bytes.isEmpty { break }
    }
    return bytes
  }
}
