import EventLoop
import Logging

/// What all parts of a store share: its settings, and a way to start tasks on its actor.
///
/// The parts are not `Sendable`. They belong to the store's actor, so they call each other synchronously.
final class StoreContext {
  let options: PostgresJobStore.Options
  /// The random ID of this process, the key of its row in the table `hero_nodes`. Unrelated to a PostgreSQL session.
  let session: Int64
  let loop: EventLoop
  let logger: Logger
  /// Starts a task on the actor that owns the parts. The closure retains the actor, which must set this property
  /// before starting any part.
  var makeTask: ((@escaping () async -> Void) -> Task<Void, Never>)!
  private let background: BackgroundTasks

  init(_ options: PostgresJobStore.Options, session: Int64, loop: EventLoop, logger: Logger) {
    self.options = options
    self.session = session
    self.loop = loop
    self.logger = logger
    background = BackgroundTasks(on: loop)
  }

  /// Starts a task that runs to its end.
  @discardableResult
  func spawn(_ body: @escaping () async -> Void) -> Task<Void, Never> { makeTask(body) }

  /// Starts a task that `cancelBackgroundTasks` ends.
  func spawnBackground(_ body: @escaping () async -> Void) {
    let task = spawn(body)
    background.start { await withTaskCancellationHandler(operation: { await task.value }, onCancel: { task.cancel() }) }
  }

  /// Cancels the background tasks and waits for their end.
  func cancelBackgroundTasks() async { await background.cancelAndWait() }
}
