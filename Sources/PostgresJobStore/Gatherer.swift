import DequeModule
import EventLoop
import JobModel

/// Why a batch of a `Gatherer` failed, and whom that concerns.
struct BatchFailure: Error {
  enum Scope {
    /// The server rejected some request of the batch. The others may succeed without it.
    case request
    case batch
    /// The database is down, so the requests that wait would fail in the same way.
    case all
  }

  let error: JobStoreError
  var scope = Scope.batch
}

/// Serves concurrent requests in batches: they accumulate while earlier ones are in flight, and then share a round trip.
///
/// A request's batch begins after its submission. Time in this queue has no limit, because each batch in front has one.
final class Gatherer<Key: Hashable, Request, Response: Sendable> {
  /// Returns a response for each request, in order.
  typealias Perform = ([Request]) async throws(BatchFailure) -> [Response]

  private final class Entry {
    let key: Key?
    var request: Request
    var weight: Int
    var callers: [CheckedContinuation<Result<Response, JobStoreError>, Never>] = []

    init(_ request: Request, key: Key?, weight: Int) { (self.request, self.key, self.weight) = (request, key, weight) }

    func resume(_ result: Result<Response, JobStoreError>) {
      for caller in callers { caller.resume(returning: result) }
    }
  }

  private let context: StoreContext
  private let maximumBatches: Int
  private let capacity: Int
  private let pause: Duration?
  private let perform: Perform
  private var waiting: Deque<Entry> = []
  private var waitingByKey: [Key: Entry] = [:]
  private var tasks = 0
  /// Whether a task is about to take a batch.
  private var isCollecting = false
  private let taskEnded: Waiters

  /// - Parameters:
  ///   - maximumBatches: how many batches may be in flight. With one, requests are served in order.
  ///   - capacity: the total weight at which a batch is full.
  ///   - pause: the least time between two batches.
  init(
    _ context: StoreContext, maximumBatches: Int = 1, capacity: Int = .max, pause: Duration? = nil,
    perform: @escaping Perform
  ) {
    (self.context, self.maximumBatches, self.capacity, self.pause) = (context, maximumBatches, capacity, pause)
    self.perform = perform
    taskEnded = Waiters(on: context.loop)
  }

  /// - Parameter key: if a request with this key still waits, this one replaces it, and both callers get its response.
  func submit(_ request: Request, key: Key? = nil, weight: Int = 1) async throws(JobStoreError) -> Response {
    try await withCheckedContinuation { caller in
      if let key, let entry = waitingByKey[key] {
        (entry.request, entry.weight) = (request, weight)
        return entry.callers.append(caller)
      }
      let entry = Entry(request, key: key, weight: weight)
      entry.callers.append(caller)
      waiting.append(entry)
      if let key { waitingByKey[key] = entry }
      startTaskIfNeeded()
    }.get()
  }

  func waitUntilIdle() async { await taskEnded.wait(while: { tasks > 0 }) }

  private func startTaskIfNeeded() {
    guard !waiting.isEmpty, !isCollecting, tasks < maximumBatches else { return }
    tasks += 1
    isCollecting = true
    if pause == nil {
      context.spawn { await self.serveAll() }
    } else {
      context.spawnBackground { await self.serveAll() }
    }
  }

  private func serveAll() async {
    while true {
      // The callers that the last batch has resumed usually have their next requests.
      await context.loop.finishReadyWork()
      isCollecting = false
      let batch = take(upTo: capacity)
      if batch.isEmpty { break }
      startTaskIfNeeded()
      await serve(batch[...])
      if let pause { try? await context.loop.sleep(for: pause) }
      if waiting.isEmpty || isCollecting { break }
      isCollecting = true
    }
    tasks -= 1
    taskEnded.resumeAll()
  }

  private func take(upTo capacity: Int) -> [Entry] {
    var (batch, weight) = ([Entry](), 0)
    while weight < capacity, let entry = waiting.popFirst() {
      if let key = entry.key { waitingByKey[key] = nil }
      weight += entry.weight
      batch.append(entry)
    }
    return batch
  }

  private func serve(_ batch: ArraySlice<Entry>) async {
    do throws(BatchFailure) {
      for (entry, response) in zip(batch, try await perform(batch.map(\.request))) { entry.resume(.success(response)) }
    } catch {
      if error.scope == .request, batch.count > 1 {
        await serve(batch.prefix(batch.count / 2))
        return await serve(batch.dropFirst(batch.count / 2))
      }
      for entry in batch + (error.scope == .all ? take(upTo: .max) : []) { entry.resume(.failure(error.error)) }
    }
  }
}

extension Gatherer where Request == [Statement], Response == [QueryResult] {
  /// Creates a gatherer that sends the statements of a batch together, and returns each caller's results.
  convenience init(
    _ context: StoreContext, maximumBatches: Int = 1, capacity: Int,
    run: @escaping ([Statement], _ isShared: Bool) async throws(BatchFailure) -> [QueryResult]
  ) {
    self.init(context, maximumBatches: maximumBatches, capacity: capacity) { (requests) async throws(BatchFailure) in
      if requests.count == 1 { return [try await run(requests[0], false)] }
      var rest = try await run(Array(requests.joined()), true)[...]
      return requests.map { statements in
        defer { rest = rest.dropFirst(statements.count) }
        return Array(rest.prefix(statements.count))
      }
    }
  }
}
