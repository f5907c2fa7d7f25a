import EventLoop
import Glibc

/// An empty file that tells this node's next process that `Majority.isBound` may have held. Its methods run in the
/// caller's isolation, so that nothing clears it between `set` and the vote that needs it.
final class RestartMark {
  private let path: String
  private let changes: Waiters
  private(set) var exists: Bool
  private var isChanging = false

  /// Blocking.
  init(path: String, on loop: EventLoop) {
    (self.path, changes, exists) = (path, Waiters(on: loop), access(path, F_OK) == 0)
  }

  /// Returns whether the file is on disk.
  func set(on keeper: isolated MajorityKeeper) async -> Bool {
    await changes.wait(while: { isChanging })
    if !exists { exists = await change(on: keeper) { (try? DurableFile.write([], to: $0)) != nil } }
    return exists
  }

  func clear(on keeper: isolated MajorityKeeper) async {
    guard exists, !isChanging else { return }
    exists = false
    _ = await change(on: keeper) { unlink($0) == 0 }
  }

  private func change(on keeper: isolated MajorityKeeper, _ body: @escaping @Sendable (String) -> Bool) async -> Bool {
    isChanging = true
    defer {
      isChanging = false
      changes.resumeAll()
    }
    return await SideThreads.files.run { [path] in body(path) }
  }
}
