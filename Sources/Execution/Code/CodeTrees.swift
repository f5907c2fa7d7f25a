import EventLoop
import JobFiles
import JobModel
import Synchronization

/// Knows which trees of runners' code are prepared on this machine, and which are in use.
package final class CodeTrees: Sendable {
  private struct State {
    var ready: Set<String> = []
    var failures: [String: String] = [:]
    /// The number of attempts and copies that use each tree.
    var uses: [String: Int] = [:]
  }

  let directory: TreeDirectory
  private let state = Mutex(State())
  private let loop: EventLoop
  /// Signalled when a tree becomes ready or fails.
  package let changes: ChangeSignal

  /// The trees lie beside the workspaces. Nothing is created before the first one.
  init(beside workspaces: Workspaces) {
    let parent = RelativePath.components(workspaces.path).dropLast()
    directory = TreeDirectory(path: (parent + ["code"]).joined(separator: "/"))
    loop = workspaces.loop
    changes = ChangeSignal(on: loop)
  }

  package func isReady(_ tree: String) -> Bool { state.withLock { $0.ready.contains(tree) } }

  /// Why the latest preparation of a tree has failed, with the end of its masked output.
  package func failure(of tree: String) -> String? { state.withLock { $0.failures[tree] } }

  package func setFailure(_ reason: String?, of tree: String) {
    state.withLock { $0.failures[tree] = reason }
    changes.signal()
  }

  func noteReady(_ tree: String) {
    state.withLock { _ = $0.ready.insert(tree) }
    setFailure(nil, of: tree)
  }

  /// Reads the markers of the previous run.
  package func load() async {
    let found = await SideThreads.files.run { [directory] in directory.list() }
    state.withLock { $0.ready = found.ready }
  }

  /// Returns the trees that are on disk, and notices the ready ones that someone has deleted.
  package func survey() async -> Set<String> {
    let expected = state.withLock { $0.ready }
    let found = await SideThreads.files.run { [directory] in directory.list() }
    state.withLock { $0.ready.subtract(expected.subtracting(found.ready)) }
    return found.all
  }

  /// Returns whether a tree is ready within this time.
  func wait(for tree: String, atMost time: Duration) async -> Bool {
    let deadline = ContinuousClock.now + time
    while !isReady(tree), ContinuousClock.now < deadline, !Task.isCancelled {
      await changes.wait(after: changes.count, atMost: deadline - .now)
    }
    return isReady(tree)
  }

  /// Keeps a tree on disk until `release`.
  func retain(_ tree: String?) { if let tree { state.withLock { $0.uses[tree, default: 0] += 1 } } }

  func release(_ tree: String?) {
    guard let tree else { return }
    state.withLock { state in state.uses[tree] = state.uses[tree].flatMap { $0 > 1 ? $0 - 1 : nil } }
  }

  package func isUsed(_ tree: String) -> Bool { state.withLock { $0.uses[tree] != nil } }

  /// Deletes a tree, unless it is in use.
  package func remove(_ tree: String) async throws(FileError) {
    if isUsed(tree) { return }
    state.withLock { _ = $0.ready.remove(tree) }
    try await SideThreads.files.run { [directory] () throws(FileError) in try directory.remove(tree) }
  }

  /// Lets a program read its tree, and start in it unless it has a directory of its own.
  func grant(_ tree: String?, to order: inout LaunchOrder) {
    guard let tree else { return }
    order.startDirectory = order.startDirectory ?? directory.code(of: tree)
    order.allow(directory.root(of: tree), isWritable: false)
  }

  /// Tells a program where its code and its workspace are.
  func describe(_ tree: String?, workspace: String, in variables: inout [VariableName: String]) {
    guard let tree else { return }
    variables["HERO_CODE"] = directory.code(of: tree)
    variables["HERO_CODE_HOME"] = directory.home(of: tree)
    variables["HERO_WORKSPACE"] = workspace
  }
}
