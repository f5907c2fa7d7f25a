import EventLoop

/// Answers the `JobLookups` of a node's queues, each in a task of its own.
package struct LookupResponder: Sendable {
  package typealias Lookup = @Sendable (_ id: JobID, _ waits: Bool) async throws(SupervisorError) -> JobStatus

  let loop: EventLoop
  let lookUp: Lookup

  package init(loop: EventLoop, lookUp: @escaping Lookup) { (self.loop, self.lookUp) = (loop, lookUp) }

  /// Runs until the stream ends or the task is cancelled.
  package func answer(_ events: AsyncStream<JobLookups.Event>) async {
    var tasks: [ObjectIdentifier: Task<Void, Never>] = [:]
    for await event in events {
      switch event {
      case .asked(let id, let waits, let answer):
        tasks[ObjectIdentifier(answer)] = Task(executorPreference: loop) {
          do throws(SupervisorError) { answer.resolve(.success(try await lookUp(id, waits))) } catch {
            answer.resolve(.failure(error))
          }
        }
      case .closed(let answer): tasks.removeValue(forKey: ObjectIdentifier(answer))?.cancel()
      }
    }
    for task in tasks.values { task.cancel() }
  }
}
