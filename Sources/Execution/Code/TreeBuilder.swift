import EventLoop
import JobFiles
import JobModel

/// Unpacks a runner's code into its final place, adds a copy of its dependencies, and runs `prepare` there. Use it on
/// the loop.
package struct TreeBuilder: Sendable {
  package typealias Fetcher = ([String]) async throws -> [[UInt8]]

  private let launcher: CopyLauncher
  private var trees: CodeTrees { launcher.trees }

  package init(_ execution: WorkExecution) { launcher = execution.copyLauncher }

  /// Makes the tree ready, or throws and leaves nothing of it. Cancellation kills its commands.
  /// - Parameters:
  ///   - allowed: the runner's executors; `nil` for the default ones.
  ///   - fetch: returns the contents of chunks.
  package func build(_ code: RunnerCode, from files: FileTree, allowed: Set<ExecutorName>?, fetch: Fetcher) async throws
  {
    let command = try CodeCommand(.prepare, of: code, allowed: allowed, launcher)
    let (directory, tree, account) = (trees.directory, code.tree, command.account)
    let inputs = try Self.inputs(of: code, among: files)
    let layer = inputs.map { code.layer(with: $0.files) }
    trees.retain(layer)
    defer { trees.release(layer) }
    if let layer, let inputs { try await install(layer, of: code, from: inputs, allowed: allowed, fetch: fetch) }
    try await making(tree, from: files, for: account, fetch: fetch) { writer in
      try await SideThreads.files.run { try writer.makeLinks(code.links) }
      if let layer { try await copy(layer, into: tree, builtBy: account) }
      if let text = code.prepare { try await command.build(text, in: tree) }
      // Only modes restrain the jobs of another user. An image must keep its own.
      let sealsHome = account != nil && !command.executor.configuration.runsContainers
      return try await SideThreads.files.run {
        try directory.complete(tree, from: layer, builtBy: account, sealsHome: sealsHome)
      }
    }
  }

  /// Returns the files that `install` sees; `nil` if there is no such command.
  private static func inputs(of code: RunnerCode, among files: FileTree) throws(FileError) -> FileTree? {
    guard let patterns = code.install?.files else { return nil }
    for pattern in patterns where files.selecting([pattern]).files.isEmpty {
      throw FileError("code.install.files matches nothing with \(pattern)")
    }
    return files.selecting(patterns)
  }

  private func install(
    _ layer: String, of code: RunnerCode, from files: FileTree, allowed: Set<ExecutorName>?, fetch: Fetcher
  ) async throws {
    let (command, directory) = (try CodeCommand(.install, of: code, allowed: allowed, launcher), trees.directory)
    try await trees.beginWork(on: layer)
    defer { trees.endWork(on: layer) }
    if await !trees.discardIfDamaged(layer), trees.isReady(layer) { return }
    try await making(layer, from: files, for: command.account, fetch: fetch) { _ in
      try await command.build(code.install?.command ?? "", in: layer)
      return try await SideThreads.files.run { try directory.complete(layer: layer) }
    }
  }

  /// Drops a layer that cannot be copied, so that the next try installs again.
  private func copy(_ layer: String, into tree: String, builtBy account: ProcessExecutor.Account?) async throws {
    do {
      try await SideThreads.files.run { [directory = trees.directory] in
        try directory.copy(layer, into: tree, builtBy: account)
      }
    } catch {
      await trees.discard(layer)
      throw error
    }
  }

  private func making(
    _ tree: String, from files: FileTree, for account: ProcessExecutor.Account?, fetch: Fetcher,
    _ finish: (FileWriter) async throws -> TreeDirectory.Traits
  ) async throws {
    let directory = trees.directory
    do {
      let root = try await SideThreads.files.run { try directory.make(tree, for: account) }
      let writer = FileWriter(in: root, owner: account.map { ($0.uid, $0.gid) })
      try await writer.write(files, fetch: fetch)
      trees.noteReady(tree, try await finish(writer))
    } catch {
      // If this fails too, the next try or the sweep reports it.
      try? await SideThreads.files.run { try directory.remove(tree) }
      throw error
    }
  }
}
