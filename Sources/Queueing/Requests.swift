import EventLoop
import JobModel

/// Questions about jobs anywhere in the cluster, as a stream for a layer that can answer them.
package final class Requests<Question: Sendable, Answer: Sendable>: Sendable {
  private let stream: AsyncStream<(Question, Promise<Answer>)>
  private let continuation: AsyncStream<(Question, Promise<Answer>)>.Continuation
  private let loop: EventLoop

  init(loop: EventLoop) {
    self.loop = loop
    (stream, continuation) = AsyncStream.makeStream()
  }

  deinit { continuation.finish() }

  /// Returns `nil` if the task is cancelled, or nobody answers any more. Call it on the loop.
  func ask(_ question: Question) async -> Answer? {
    let answer = Promise<Answer>(on: loop)
    if case .terminated = continuation.yield((question, answer)) { return nil }
    return await answer.valueUnlessCancelled()
  }

  /// Returns the work of the one consumer, which answers each question in a task of its own until it is cancelled.
  package func answering(with body: @escaping @Sendable (Question) async -> Answer) -> @Sendable () async -> Void {
    { [stream, loop] in
      for await (question, answer) in stream { Task(executorPreference: loop) { answer.resolve(await body(question)) } }
    }
  }
}

extension JobDependencies {
  /// Returns the variables that tell an `always` job how its dependencies ended.
  package func outcomeVariables(for job: Job) async -> [VariableName: String] { await runOutcomes.ask(job) ?? [:] }
}
