import EventLoop
import JobFiles
import JobModel

/// Runs one of the commands of a runner's code, with a job's isolation but without a job. Use it on the loop.
struct CodeCommand: Sendable {
  enum Kind: String, Sendable {
    case install, prepare
    /// It may write no code, and dies with the node's lease, since another node may then run a migration.
    case migration = "before_update"
  }

  struct Outcome: Sendable {
    /// Why it has not succeeded.
    let failure: String?
    /// The end of its masked output.
    let output: String
  }

  private let kind: Kind
  private let code: RunnerCode
  private let launcher: CopyLauncher
  let executor: ProcessExecutor

  private static let outputBytes = 4000
  /// Without these, uv writes no bytecode, and Poetry names its environment after a hash of the directory.
  private static let installerSettings: [VariableName: String] = [
    "UV_COMPILE_BYTECODE": "1", "POETRY_VIRTUALENVS_IN_PROJECT": "true",
  ]

  /// - Parameter allowed: the runner's executors; `nil` for the default ones.
  init(_ kind: Kind, of code: RunnerCode, allowed: Set<ExecutorName>?, _ launcher: CopyLauncher) throws(FileError) {
    (self.kind, self.code, self.launcher) = (kind, code, launcher)
    let executors = launcher.executors
    guard case .process(let own)? = executors[code.executor] else {
      throw FileError("this node has no executor \"\(code.executor)\" that runs a program; set code.executor")
    }
    guard executors.permits(code.executor, allowed: allowed) else {
      throw FileError("runner \(code.runner) may not use executor \(code.executor); set code.executor")
    }
    executor = own
    if kind == .install, own.configuration.runsContainers {
      throw FileError(
        "executor \(code.executor) runs containers, whose images cannot be copied; move install to prepare")
    }
    // Like a service's check, these are shell commands, which must gain nothing that the runner's executors deny.
    let isShellCommand = kind == .install || kind == .prepare && code.prepare != nil
    if isShellCommand, executors.checker(of: job(running: ""), allowed: allowed) != code.executor {
      throw FileError("\(kind.rawValue) is a shell command, but executor \(code.executor) runs only a fixed program")
    }
  }

  var account: ProcessExecutor.Account? { executor.runsAsOtherUser ? executor.account : nil }

  /// Runs `install` or `prepare` in a layer or a tree. Cancellation kills it.
  func build(_ command: String, in tree: String) async throws(FileError) {
    let outcome = await run(code.variables.applied(to: job(running: "")), command, in: tree)
    guard let failure = outcome.failure else { return }
    throw FileError(failure + (outcome.output.isEmpty ? "" : "\n\(outcome.output)"))
  }

  /// Runs `before_update` as the executor would run a job's payload. Cancellation kills it.
  func migrate(to release: Release) async -> Outcome {
    var script = code.beforeUpdate ?? ""
    if launcher.executors.runsShellScripts(code.executor), !script.hasPrefix("#!") {
      let isStrict = code.rules.errexit && launcher.executors.hasDefaultShell(code.executor)
      script = "exec 2>&1; \(isStrict ? "" : "set -e; ")\(script)"
    }
    var options = JobOptions()
    options.rules = code.rules
    launcher.trees.retain(code.tree)
    defer { launcher.trees.release(code.tree) }
    return await run(release.applied(to: job(running: script).with(options: options)), nil, in: code.tree)
  }

  private func job(running payload: String) -> Job {
    Job(
      id: JobID(trusted: kind.rawValue), callerID: "", contextID: "", payload: payload, runner: code.runner,
      executor: code.executor)
  }

  /// - Parameter command: a shell command to run instead of the job's payload.
  private func run(_ job: Job, _ command: String?, in tree: String) async -> Outcome {
    var assignment = Assignment(job)
    if let refusal = assignment.loadSecrets(from: launcher.settings.secrets) {
      return Outcome(failure: refusal.summary ?? "", output: "")
    }
    let workspace = Workspace(in: launcher.workspaces, for: executor, launcher.groups)
    var group: ControlGroups.Group?
    var (ending, output): (JobEnding, String)
    do throws(UVError) {
      group = try await workspace.make()
      let order = try await order(assignment, command, in: tree, workspace)
      (ending, output) = try await run(order, of: assignment, in: workspace, group)
    } catch { (ending, output) = (.notStarted(error), "") }
    await workspace.remove(group)
    if ending == .exited(0) { return Outcome(failure: nil, output: output) }
    if case .notStarted(let error) = ending {
      return Outcome(failure: "cannot run \(kind.rawValue): \(error)", output: "")
    }
    let reason = JobFailure(ending, timeoutSeconds: code.timeoutSeconds)?.reason ?? "it was killed"
    return Outcome(failure: "\(kind.rawValue) failed: \(reason)", output: output)
  }

  private func order(_ assignment: Assignment, _ command: String?, in tree: String, _ workspace: Workspace)
    async throws(UVError) -> LaunchOrder
  {
    let (settings, trees, job) = (launcher.settings, launcher.trees, assignment.job)
    var variables = settings.environment(
      of: job, executor, runner: code.runner, secrets: assignment.secrets, in: workspace.path)
    for name: VariableName in ["HERO_JOB_ID", Job.callerVariable, Job.contextVariable] { variables[name] = nil }
    trees.describe(tree, workspace: workspace.path, in: &variables)
    var payloadFile: String?
    if command == nil {
      payloadFile = try await workspace.write(payload: executor.script(of: job).text)
      variables.merge(await settings.route(for: job, executor, secrets: assignment.secrets)?.variables() ?? [:]) { $1 }
    } else {
      variables["HOME"] = trees.directory.home(of: tree)
      variables.merge(Self.installerSettings) { own, _ in own }
    }
    var order = executor.order(
      for: job, payloadFile: payloadFile, environment: variables.map { "\($0.key)=\($0.value)" },
      wrapperEnvironment: { settings.environment(of: executor).map { "\($0.key)=\($0.value)" } }, by: launcher.launcher,
      groupBoundsProcesses: launcher.groups?.boundsProcesses ?? false)
    guard let command else {
      trees.grant(tree, to: &order)
      return order
    }
    // With -e, a line that fails is not hidden by the next one.
    executor.run(command, by: code.rules, lenient: "-ec", after: "exec 2>&1; ", in: &order)
    order.startDirectory = trees.directory.code(of: tree)
    for path in [trees.directory.code(of: tree), trees.directory.home(of: tree)] { order.allow(path, isWritable: true) }
    return order
  }

  private func run(
    _ order: LaunchOrder, of assignment: Assignment, in workspace: Workspace, _ group: ControlGroups.Group?
  ) async throws(UVError) -> (ending: JobEnding, output: String) {
    let (processes, loop) = (launcher.processes, launcher.workspaces.loop)
    let (id, mask) = (JobID(trusted: "\(kind.rawValue)-\(code.tree)"), await assignment.makeMask())
    let takesInput = kind == .migration && executor.configuration.payload == .stdin
    let input = takesInput ? Array(assignment.job.payload.utf8) : nil
    await processes.waitUntilThawed()
    await processes.gate.waitForTurn(in: .services)
    if Task.isCancelled { return (.stopped("cancelled"), "") }
    let process = try launcher.spawn(order, isExclusive: kind == .migration) { (order) throws(UVError) in
      try JobProcess(
        order, job: id, in: workspace.path, readsInput: input != nil, by: launcher.launcher, group: group,
        maxOutputBytes: 4 * Self.outputBytes, killGrace: launcher.settings.killGrace, on: loop, mask: mask)
    }
    let running = Task(executorPreference: loop) {
      await process.run(input: input, timeout: .seconds(code.timeoutSeconds))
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

extension WorkExecution {
  /// Runs a release's `before_update` in its prepared tree. Cancellation kills it.
  /// - Returns: why it has failed, if it has, and the end of its masked output.
  package func migrate(to release: Release, _ code: RunnerCode, allowed: Set<ExecutorName>?) async
    -> (failure: String?, output: String)
  {
    do throws(FileError) {
      let outcome = try await CodeCommand(.migration, of: code, allowed: allowed, copyLauncher).migrate(to: release)
      return (outcome.failure, outcome.output)
    } catch { return ("\(error)", "") }
  }
}
