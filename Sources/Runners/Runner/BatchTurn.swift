import EventLoop

/// A job's place in a bulk call. The jobs are handled concurrently so that they share commits, and take turns at two
/// points so that they reach the queue in order, however long their lookups take.
package struct BatchTurn: Sendable {
  enum Point: Int, CaseIterable {
    /// Before taking the unique key. Otherwise a job could hold a key while it awaits a predecessor that needs it.
    case key
    /// Before the write that assigns the queue position.
    case write
  }

  @TaskLocal package static var current: BatchTurn?

  /// By point: resolved once the previous job, or this one, has passed it.
  private let previous: [Promise<Void>]?
  private let own: [Promise<Void>]

  /// Waits until the previous job has passed a point. The next one follows once the caller suspends.
  func pass(_ point: Point) async {
    await previous?[point.rawValue].value()
    own[point.rawValue].resolve(())
  }

  package func passAll() async { for point in Point.allCases { await pass(point) } }

  /// Runs `body` for all elements, each with its turn as `current`.
  /// - Returns: each element's error, or `nil` on success.
  package static func failures<Element: Sendable>(
    of elements: [Element], atOnce maximum: Int = .max, on loop: EventLoop, yieldingEvery interval: Int = .max,
    _ body: @escaping @Sendable (Element) async throws(SupervisorError) -> Void
  ) async -> [SupervisorError?] {
    let promises = elements.map { _ in Point.allCases.map { _ in Promise<Void>(on: loop) } }
    return await Array(elements.indices).concurrentMap(atOnce: maximum, on: loop, yieldingEvery: interval) {
      index -> SupervisorError? in
      let turn = BatchTurn(previous: index > 0 ? promises[index - 1] : nil, own: promises[index])
      let failure = await $current.withValue(turn) { () async -> SupervisorError? in
        do throws(SupervisorError) { try await body(elements[index]) } catch { return error }
        return nil
      }
      // A job that was rejected, or forwarded to a peer, has not reached the points.
      await turn.passAll()
      return failure
    }
  }
}
