import EventLoop
import Testing

/// Runs a test's body on a loop of its own, which at the end has no live handle.
public func withLoop(_ body: @escaping @Sendable (EventLoop) async throws -> Void) async throws {
  let loop = try EventLoop()
  loop.start()
  let actor = LoopBody(loop: loop)
  let task = Task(executorPreference: loop) { try await actor.run(body) }
  // A suite's time limit cancels the test's own task only.
  let result = await withTaskCancellationHandler(operation: { await task.result }, onCancel: { task.cancel() })
  await eventually { await actor.liveHandles.isEmpty }
  let left = await actor.liveHandles
  #expect(left == [], "handles are left open")
  if left.isEmpty { await loop.stop() }
  try result.get()
}

/// Runs a test's body isolated to its loop.
public actor LoopBody {
  public nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  public init(loop: EventLoop) { self.loop = loop }
  public func run(_ body: @Sendable (EventLoop) async throws -> Void) async throws { try await body(loop) }
  public var liveHandles: [String] { loop.liveHandles }
}
