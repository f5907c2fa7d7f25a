import Synchronization

extension EventLoop {
  /// Runs `body` in a child task and cancels it when `timeout` has passed.
  /// - Returns: the result of `body`, or `nil` if the timeout expired or the caller was cancelled first. In either case
  ///   `body` has ended.
  public func withTimeout<Value: Sendable>(
    _ timeout: Duration, _ body: @escaping @Sendable () async -> Value
  ) async -> Value? {
    await withTaskGroup(of: Value?.self) { group in
      group.addTask(executorPreference: self) { await body() }
      group.addTask(executorPreference: self) {
        try? await self.sleep(for: timeout)
        return nil
      }
      defer { group.cancelAll() }
      return await group.next()!
    }
  }
}

extension Array where Element: Sendable {
  /// Transforms all elements concurrently, each in a child task.
  /// - Parameters:
  ///   - maximum: how many tasks may run at a time.
  ///   - executor: where the tasks start, in element order; `nil` inherits the caller's preference.
  /// - Returns: the results in element order.
  public func concurrentMap<Value: Sendable>(
    atOnce maximum: Int = .max, on executor: (any TaskExecutor)? = nil,
    _ transform: @escaping @Sendable (Element) async -> Value
  ) async -> [Value] {
    await concurrentMap(atOnce: maximum, on: executor, yieldingEvery: .max, transform)
  }

  /// - Parameter interval: after how many starts an event loop that is the executor serves its I/O.
  package func concurrentMap<Value: Sendable>(
    atOnce maximum: Int, on executor: (any TaskExecutor)?, yieldingEvery interval: Int,
    _ transform: @escaping @Sendable (Element) async -> Value
  ) async -> [Value] {
    await withTaskGroup(of: (Int, Value).self) { group in
      var values = [Value?](repeating: nil, count: count)
      for (index, element) in enumerated() {
        if index >= maximum, let (done, value) = await group.next() { values[done] = .some(value) }
        if index > 0, index.isMultiple(of: interval) { await (executor as? EventLoop)?.yieldToIO() }
        let work: @Sendable @concurrent () async -> (Int, Value) = {
          // Await outside the tuple: Swift 6.3.1 with -O may lose tuple elements that precede an await.
          let value = await transform(element)
          return (index, value)
        }
        // Swift 6.3.1 may treat `executorPreference: nil` as "no preference" and start the task on the global pool.
        if let executor {
          group.addTask(executorPreference: executor, operation: work)
        } else {
          group.addTask(operation: work)
        }
      }
      for await (index, value) in group { values[index] = .some(value) }
      return values.map { $0! }
    }
  }

  /// Like `concurrentMap`, but starts no more tasks after a failure.
  /// - Throws: the first failure in element order, once the tasks that had started have ended.
  package func concurrentMapUntilFailure<Value: Sendable, Failure: Error>(
    atOnce maximum: Int, on executor: (any TaskExecutor)? = nil,
    _ transform: @escaping @Sendable (Element) async throws(Failure) -> Value
  ) async throws(Failure) -> [Value] {
    if count == 1 { return [try await transform(self[0])] }
    let hasFailed = Atomic(false)
    let results = await concurrentMap(atOnce: maximum, on: executor) { element -> Result<Value, Failure>? in
      if hasFailed.load(ordering: .relaxed) { return nil }
      do throws(Failure) { return .success(try await transform(element)) } catch {
        hasFailed.store(true, ordering: .relaxed)
        return .failure(error)
      }
    }
    var values: [Value] = []
    for case let result? in results { values.append(try result.get()) }
    return values
  }
}

extension Result {
  /// Awaits `body` and captures its value or its error.
  public static func of(_ body: () async throws(Failure) -> Success) async -> Result {
    do { return .success(try await body()) } catch { return .failure(error) }
  }
}
