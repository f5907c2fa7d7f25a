import EventLoop

/// Runs `body` for all elements concurrently, so that they share costs such as a commit; throws the first failure in
/// element order.
package func withEach<Element: Sendable, Failure: Error>(
  _ elements: [Element], _ body: @escaping @Sendable (Element) async throws(Failure) -> Void
) async throws(Failure) {
  for failure in await failures(of: elements, body) { if let failure { throw failure } }
}

/// Runs `body` for all elements, at most `maximum` at a time.
/// - Parameter executor: the executor on which the tasks start in element order; `nil` for the caller's.
/// - Returns: each element's error, or `nil` on success.
package func failures<Element: Sendable, Failure: Error>(
  of elements: [Element], atOnce maximum: Int = .max, on executor: (any TaskExecutor)? = nil,
  _ body: @escaping @Sendable (Element) async throws(Failure) -> Void
) async -> [Failure?] {
  await elements.concurrentMap(atOnce: maximum, on: executor) { element in
    do throws(Failure) { try await body(element) } catch { return error }
    return nil
  }
}
