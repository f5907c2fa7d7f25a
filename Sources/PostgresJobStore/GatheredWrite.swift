import JobModel

/// Serves concurrent requests of one kind with one transaction at a time.
final class GatheredWrite<Request, Response: Sendable> {
  private let context: StoreContext
  private let pause: Duration
  private let write: ([Request]) async throws(JobStoreError) -> [Response]
  private var waiting: [(request: Request, caller: CheckedContinuation<Result<Response, JobStoreError>, Never>)] = []
  private var isWriting = false

  /// - Parameters:
  ///   - pause: the least time between two transactions.
  ///   - write: returns a response for each request, in order.
  init(
    _ context: StoreContext, pause: Duration,
    write: @escaping ([Request]) async throws(JobStoreError) -> [Response]
  ) {
    (self.context, self.pause, self.write) = (context, pause, write)
  }

  /// The request's transaction begins after this call.
  func submit(_ request: Request) async throws(JobStoreError) -> Response {
    try await withCheckedContinuation { caller in
      waiting.append((request, caller))
      guard !exchange(&isWriting, with: true) else { return }
      context.spawnBackground { await self.writeAll() }
    }.get()
  }

  private func writeAll() async {
    while !waiting.isEmpty {
      let batch = exchange(&waiting, with: [])
      do throws(JobStoreError) {
        let responses = try await write(batch.map(\.request))
        for (entry, response) in zip(batch, responses) { entry.caller.resume(returning: .success(response)) }
      } catch {
        for entry in batch { entry.caller.resume(returning: .failure(error)) }
      }
      try? await context.loop.sleep(for: pause)
    }
    isWriting = false
  }
}
