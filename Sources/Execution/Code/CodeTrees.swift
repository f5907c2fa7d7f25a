import EventLoop
import JobFiles
import JobModel
import Synchronization

/// Knows which trees of runners' code are prepared on this machine, and which are in use.
package final class CodeTrees: Sendable {
  private struct State {
    var ready: [String: TreeDirectory.Traits] = [:]
    /// What is being installed or deleted.
    var busy: Set<String> = []
    /// The trees that a step has needed in vain.
    var wanted: Set<String> = []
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

  package func isReady(_ tree: String) -> Bool { state.withLock { $0.ready[tree] != nil } }

  /// The layer from which a ready tree was copied.
  package func layer(of tree: String) -> String? { state.withLock { $0.ready[tree]?.layer } }

  package func isWanted(_ tree: String) -> Bool { state.withLock { $0.wanted.contains(tree) } }

  func want(_ tree: String) { if state.withLock({ $0.wanted.insert(tree).inserted }) { changes.signal() } }

  /// Whether the files of a ready tree have earlier times than those of one of the others.
  package func isOlder(_ tree: String, thanAnyOf others: [String]) -> Bool {
    state.withLock { state in
      state.ready[tree].map { own in others.contains { state.ready[$0]?.time ?? .min > own.time } } ?? false
    }
  }

  /// Gives the files of a ready tree the present time. One that does not allow it is built again.
  package func touch(_ tree: String) async {
    guard let traits = try? await SideThreads.files.run({ [directory] in try directory.touch(tree) }) else {
      return await discard(tree)
    }
    state.withLock { if $0.ready[tree] != nil { $0.ready[tree] = traits } }
  }

  /// Discards a ready tree whose files cannot all be read, and returns whether it has.
  package func discardIfDamaged(_ tree: String) async -> Bool {
    guard isReady(tree), await !SideThreads.files.run({ [directory] in directory.isIntact(tree) }), isReady(tree)
    else { return false }
    await discard(tree)
    return true
  }

  func discard(_ tree: String) async {
    await SideThreads.files.run { [directory] in directory.unmark(tree) }
    state.withLock { $0.ready[tree] = nil }
    changes.signal()
  }

  /// Waits until no other task works on a layer.
  func beginWork(on layer: String) async throws {
    while !state.withLock({ $0.busy.insert(layer).inserted }) { try await loop.sleep(for: .milliseconds(50)) }
  }

  func endWork(on layer: String) { state.withLock { _ = $0.busy.remove(layer) } }

  /// Why the latest preparation of a tree has failed, with the end of its masked output.
  package func failure(of tree: String) -> String? { state.withLock { $0.failures[tree] } }

  package func setFailure(_ reason: String?, of tree: String) {
    state.withLock { $0.failures[tree] = reason }
    changes.signal()
  }

  func noteReady(_ tree: String, _ traits: TreeDirectory.Traits) {
    state.withLock {
      $0.ready[tree] = traits
      $0.wanted.remove(tree)
    }
    setFailure(nil, of: tree)
  }

  /// Reads the markers of the previous run.
  package func load() async {
    let found = await SideThreads.files.run { [directory] in directory.list() }
    state.withLock { $0.ready = found.ready }
  }

  /// Returns the trees that are on disk, and notices the ready ones that someone has deleted or locked.
  package func survey() async -> Set<String> {
    let expected = state.withLock { Array($0.ready.keys) }
    let found = await SideThreads.files.run { [directory] in directory.list() }
    state.withLock { for tree in expected where found.ready[tree] == nil { $0.ready[tree] = nil } }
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
    guard state.withLock({ $0.busy.insert(tree).inserted }) else { return }
    defer { endWork(on: tree) }
    state.withLock { $0.ready[tree] = nil }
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
    guard let traits = state.withLock({ $0.ready[tree] }) else { return }
    // `uv run` would try to write to the tree, and Python looks for `pip install --user` in another home.
    if traits.hasVirtualEnvironment, variables["UV_NO_SYNC"] == nil { variables["UV_NO_SYNC"] = "1" }
    if traits.hasUserPackages, variables["PYTHONUSERBASE"] == nil {
      variables["PYTHONUSERBASE"] = "\(directory.home(of: tree))/.local"
    }
  }
}
