import EventLoop
import JobFiles
import JobModel

/// Unpacks a runner's code into its final place, and runs `prepare` there. Use it on the loop.
package struct TreeBuilder: Sendable {
  private let launcher: CopyLauncher
  private var trees: CodeTrees { launcher.trees }

  /// How much of a failed command's output is kept.
  private static let outputBytes = 4000

  package init(_ execution: WorkExecution) { launcher = execution.copyLauncher }

  /// Makes the tree ready, or throws and leaves nothing of it. Cancellation kills `prepare`.
  /// - Parameters:
  ///   - allowed: the runner's executors; `nil` for the default ones.
  ///   - fetch: returns the contents of chunks.
  package func build(
    _ code: RunnerCode, from files: FileTree, allowed: Set<ExecutorName>?, fetch: ([String]) async throws -> [[UInt8]]
  ) async throws {
    let (executor, directory, tree) = (try executor(for: code, allowed), trees.directory, code.tree)
    let account = executor.runsAsOtherUser ? executor.account : nil
    do {
      let root = try await SideThreads.files.run { try directory.make(tree, for: account) }
      try await FileWriter(in: root, owner: account.map { ($0.uid, $0.gid) }).write(files, fetch: fetch)
      if let command = code.prepare { try await prepare(code, command, by: executor) }
      // Only modes restrain the jobs of another user. An image must keep its own.
      let sealsHome = account != nil && !executor.configuration.runsContainers
      try await SideThreads.files.run { try directory.complete(tree, builtBy: account, sealsHome: sealsHome) }
      trees.noteReady(tree)
    } catch {
      // If this fails too, the next try or the sweep reports it.
      try? await SideThreads.files.run { try directory.remove(tree) }
      throw error
    }
  }

  /// Like a service's check, `prepare` is a shell command, which must gain nothing that the runner's executors deny.
  private func executor(for code: RunnerCode, _ allowed: Set<ExecutorName>?) throws(FileError) -> ProcessExecutor {
    let executors = launcher.executors
    guard case .process(let own)? = executors[code.executor] else {
      throw FileError("this node has no executor \"\(code.executor)\" that runs a program; set code.executor")
    }
    guard executors.permits(code.executor, allowed: allowed) else {
      throw FileError("runner \(code.runner) may not use executor \(code.executor); set code.executor")
    }
    guard code.prepare == nil || executors.checker(of: job(for: code), allowed: allowed) == code.executor else {
      throw FileError("prepare is a shell command, but executor \(code.executor) runs only a fixed program")
    }
    return own
  }

  private func job(for code: RunnerCode) -> Job {
    let job = Job(
      id: JobID(trusted: "prepare"), callerID: "", contextID: "", payload: "", runner: code.runner,
      executor: code.executor)
    return code.variables.applied(to: job)
  }

  private func prepare(_ code: RunnerCode, _ command: String, by executor: ProcessExecutor) async throws {
    let job = job(for: code)
    var assignment = Assignment(job)
    if let refusal = assignment.loadSecrets(from: launcher.settings.secrets) { throw FileError(refusal.summary ?? "") }
    let workspace = Workspace(in: launcher.workspaces, for: executor, launcher.groups)
    var group: ControlGroups.Group?
    let result: Result<(ending: JobEnding, output: String), UVError> = await .of { () async throws(UVError) in
      group = try await workspace.make()
      let order = order(code, command, assignment, by: executor, in: workspace)
      return try await run(order, code, masking: assignment.makeMask(), in: workspace, group)
    }
    await workspace.remove(group)
    let (ending, output) = try result.get()
    if ending == .exited(0) { return }
    if case .notStarted(let error) = ending { throw FileError("cannot run prepare: \(error)") }
    let reason = JobFailure(ending, timeoutSeconds: code.timeoutSeconds)?.reason ?? "it was killed"
    throw FileError("prepare failed: \(reason)\(output.isEmpty ? "" : "\n\(output)")")
  }

  private func order(
    _ code: RunnerCode, _ command: String, _ assignment: Assignment, by executor: ProcessExecutor,
    in workspace: Workspace
  ) -> LaunchOrder {
    let (settings, directory) = (launcher.settings, trees.directory)
    var variables = settings.environment(
      of: assignment.job, executor, runner: code.runner, secrets: assignment.secrets, in: workspace.path)
    for name: VariableName in ["HERO_JOB_ID", Job.callerVariable, Job.contextVariable] { variables[name] = nil }
    trees.describe(code.tree, workspace: workspace.path, in: &variables)
    variables["HOME"] = directory.home(of: code.tree)
    var order = executor.order(
      for: assignment.job, payloadFile: nil, environment: variables.map { "\($0.key)=\($0.value)" },
      wrapperEnvironment: { settings.environment(of: executor).map { "\($0.key)=\($0.value)" } }, by: launcher.launcher,
      groupBoundsProcesses: launcher.groups?.boundsProcesses ?? false)
    // With -e, a line that fails is not hidden by the next one.
    executor.run(command, by: code.rules, lenient: "-ec", after: "exec 2>&1; ", in: &order)
    order.startDirectory = directory.code(of: code.tree)
    for path in [directory.code(of: code.tree), directory.home(of: code.tree)] { order.allow(path, isWritable: true) }
    return order
  }

  private func run(
    _ order: LaunchOrder, _ code: RunnerCode, masking mask: OutputMask?, in workspace: Workspace,
    _ group: ControlGroups.Group?
  ) async throws(UVError) -> (ending: JobEnding, output: String) {
    let (processes, loop, id) = (launcher.processes, launcher.workspaces.loop, JobID(trusted: "prepare-\(code.tree)"))
    await processes.waitUntilThawed()
    await processes.gate.waitForTurn(in: .services)
    if Task.isCancelled { return (.stopped("cancelled"), "") }
    let process = try processes.gate.spawn { () throws(UVError) in
      try JobProcess(
        order, job: id, in: workspace.path, readsInput: false, by: launcher.launcher, group: group,
        maxOutputBytes: 4 * Self.outputBytes, killGrace: launcher.settings.killGrace, on: loop, mask: mask)
    }
    await processes.addExempt(process.pid)
    let running = Task(executorPreference: loop) {
      await process.run(input: nil, timeout: .seconds(code.timeoutSeconds))
    }
    let ending = await withTaskCancellationHandler {
      await running.value
    } onCancel: {
      loop.execute { process.assumeIsolated { $0.kill("cancelled") } }
    }
    await processes.clear(after: process, of: id)
    return (ending, await process.lastOutput(atMost: Self.outputBytes))
  }
}
