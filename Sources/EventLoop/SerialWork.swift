/// A serial queue for blocking work that uses one pool thread at a time.
///
/// Use it for operations that the kernel serializes anyway, such as changes to one directory, where several threads
/// would only contend for a lock. Work that arrives while the thread is busy is batched, so that many items share one
/// wake-up of the thread and of the loop.
public final class SerialWork: @unchecked Sendable {
  // @unchecked: touched on the loop's thread only.

  /// A work item. It returns a completion to run on the loop.
  private typealias Item = @Sendable () -> @Sendable () -> Void

  private let loop: EventLoop
  private var waiting: [Item] = []
  private var isRunning = false
  /// The number of items that wait or run. Read it on the loop.
  public private(set) var count = 0
  /// The batch size limit. No item completes until its whole batch has run.
  private static let maxBatchSize = 16

  /// Creates an empty queue whose completions run on `loop`.
  public init(on loop: EventLoop) { self.loop = loop }

  /// Runs `body` after all earlier work, ignoring cancellation. Keep it short, as it blocks the queue. Any task may
  /// call this.
  /// - Throws: what `body` throws.
  public func run<Value: Sendable, Failure: Error>(
    _ body: @escaping @Sendable () throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    let result = await withCheckedContinuation { (continuation: CheckedContinuation<Result<Value, Failure>, Never>) in
      let item: Item = {
        let result = Result(catching: body)
        return { continuation.resume(returning: result) }
      }
      loop.runOrExecute { self.add(item) }
    }
    return try result.get()
  }

  private func add(_ item: @escaping Item) {
    waiting.append(item)
    count += 1
    if !isRunning { submitBatch() }
  }

  private func submitBatch() {
    isRunning = !waiting.isEmpty
    guard isRunning else { return }
    let batch = Array(waiting.prefix(Self.maxBatchSize))
    waiting.removeFirst(batch.count)
    loop.submit {
      let completions = batch.map { $0() }
      return {
        self.count -= completions.count
        for complete in completions { complete() }
        self.submitBatch()
      }
    }
  }
}
