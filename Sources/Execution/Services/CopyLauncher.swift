import EventLoop
import Glibc
import JobModel

/// Starts the processes of services with the isolation of jobs. Use it on the loop.
struct CopyLauncher: Sendable {
  let executors: Executors
  let settings: JobSettings
  let processes: ProcessGuard
  let launcher: Launcher
  let groups: ControlGroups?
  let workspaces: Workspaces
  let trees: CodeTrees

  /// What one start of a program shares with its checks.
  struct Setup: Sendable {
    var program: CopyProgram
    let executor: ProcessExecutor
    let workspace: Workspace
    let group: ControlGroups.Group?
    let order: LaunchOrder
    let payloadFile: String?
    let mask: OutputMask?

    var input: [UInt8]? { executor.configuration.payload == .stdin ? Array(program.job.payload.utf8) : nil }
  }

  struct Failure: Error { let reason: String }

  /// Whether another node may be running the program by now.
  func isFenced(_ program: CopyProgram) -> Bool {
    program.isExclusive && processes.assumeIsolated { $0.exclusiveDeadline.map { $0 <= .now } == true }
  }

  /// Returns why `prepare` or `launch` would fail, as far as that is known without a launch.
  func obstacle(to program: CopyProgram) async -> String? {
    let executor: ProcessExecutor
    do throws(Failure) {
      executor = try self.executor(of: program)
      _ = try secrets(of: program.job)
    } catch { return error.reason }
    if let tree = program.job.codeTree, !trees.isReady(tree) {
      return trees.failure(of: tree).map(Self.describe(failedCode:)) ?? "its code is not prepared yet"
    }
    // A sandbox or a wrapper may show the program other directories.
    guard let directory = program.directory, !executor.isSandboxed, executor.configuration.wrapper.isEmpty else {
      return nil
    }
    let isMissing = await SideThreads.files.run {
      access("\(directory)/.", F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR)
    }
    return isMissing ? "cannot start in \(directory): no such directory" : nil
  }

  static func describe(failedCode reason: String) -> String {
    "its code cannot be prepared: \(reason.fields(separatedBy: "\n").first ?? "")"
  }

  private func executor(of program: CopyProgram) throws(Failure) -> ProcessExecutor {
    let job = program.job
    guard case .process(let executor)? = executors[job.executor] else {
      throw Failure(reason: "this node has no executor \"\(job.executor)\" that runs a program")
    }
    // An earlier revision may have an executor that the runner has lost since.
    guard executors.permits(job.executor, allowed: program.allowedExecutors()) else {
      throw Failure(reason: "runner \(job.runner) may not use executor \(job.executor)")
    }
    return executor
  }

  private func secrets(of job: Job) throws(Failure) -> [VariableName: String] {
    var assignment = Assignment(job)
    guard let refusal = assignment.loadSecrets(from: settings.secrets) else { return assignment.secrets }
    throw Failure(reason: refusal.summary ?? "cannot load the secrets")
  }

  /// Loads the secrets and makes a workspace, which the caller removes.
  func prepare(_ program: CopyProgram, credentials: WorkerCredentials?, holding resources: NodeResources?)
    async throws(Failure) -> Setup
  {
    var job = program.job
    let executor = try executor(of: program)
    if executor.configuration.runsShellScripts { job = job.with(payload: PlainCommand.withExec(job.payload)) }
    let secrets = try secrets(of: job)
    let workspace = Workspace(in: workspaces, for: executor, groups)
    var variables = settings.environment(
      of: job, executor, runner: job.runner, secrets: secrets, in: workspace.path, holding: resources)
    let ofJobs: [VariableName] = ["HERO_JOB_ID", Job.callerVariable, Job.contextVariable]
    for name in ofJobs { variables[name] = nil }
    variables["HERO_SERVICE"] = program.service
    variables["HERO_REPLICA"] = String(program.replica)
    if program.directory != nil { variables["HERO_WORKSPACE"] = workspace.path }
    if executor.configuration.runsContainers { variables["HERO_WAIT_FOR"] = WaitFor.main.rawValue }
    trees.describe(job.codeTree, workspace: workspace.path, in: &variables)
    if credentials == nil, let route = settings.route(for: job, executor, secrets: secrets) {
      variables.merge(await route.variables()) { $1 }
    }
    var masked = Array(secrets.values)
    var group: ControlGroups.Group?
    do throws(UVError) {
      group = try await workspace.make(declaredMemory: resources?.memoryBytes)
      let payloadFile = try await workspace.write(payload: executor.script(of: job).text)
      if let credentials {
        masked.append(credentials.key)
        variables.merge(credentials.variables) { $1 }
        for (name, bytes) in credentials.files { variables[name] = try await workspace.write(bytes, as: ".\(name)") }
      }
      let mask = await OutputMask.make(for: masked)
      var started = program
      started.job = job
      let order = order(of: started, by: executor, payloadFile, variables.map { "\($0.key)=\($0.value)" })
      return Setup(
        program: started, executor: executor, workspace: workspace, group: group, order: order,
        payloadFile: payloadFile, mask: mask)
    } catch {
      await workspace.remove(group)
      throw Failure(reason: executor.describeLaunchFailure(error))
    }
  }

  /// Rebuilds the setup of a process that a restart in place has kept.
  func setup(of program: CopyProgram, _ start: KeptCopy.Start, _ parts: WorkExecution.AdoptedParts) -> Setup {
    var started = program
    started.job = start.job
    return Setup(
      program: started, executor: parts.executor, workspace: parts.workspace, group: parts.process.group,
      order: order(of: started, by: parts.executor, start.payloadFile, start.environment),
      payloadFile: start.payloadFile, mask: parts.mask)
  }

  private func order(
    of program: CopyProgram, by executor: ProcessExecutor, _ payloadFile: String?, _ variables: [String]
  ) -> LaunchOrder {
    var order = executor.order(
      for: program.job, payloadFile: payloadFile, environment: variables,
      wrapperEnvironment: { settings.environment(of: executor).map { "\($0.key)=\($0.value)" } }, by: launcher,
      groupBoundsProcesses: groups?.boundsProcesses ?? false)
    order.startDirectory = program.directory
    trees.grant(program.job.codeTree, to: &order)
    return order
  }

  /// - Parameter onExec: called on the loop once the program runs.
  func launch(_ setup: Setup, onExec: @escaping @Sendable () -> Void) throws(UVError) -> JobProcess {
    var order = setup.order
    order.stopSignal = setup.program.stopSignal
    // A worker lets its jobs finish, and they run in sessions of their own.
    order.stopsOnlyMainGroup = setup.program.workerAccess != nil
    order.stopsOnlyMainProcess = setup.program.stopsOnlyMainProcess
    let grace = setup.program.stopGrace + (setup.program.workerAccess == nil ? .zero : CopyProgram.interruptionTime)
    return try spawn(order, setup, in: setup.group, readsInput: setup.input != nil, grace: grace, onExec: onExec)
  }

  /// Runs a check, which cancellation kills.
  /// - Parameter owner: identifies the check while it waits in the `SpawnGate`.
  /// - Returns: `nil` if the runner's executors forbid it.
  func run(_ check: CopyProgram.Check, _ setup: Setup, as owner: ObjectIdentifier) async -> CopyEnd? {
    var program = setup.program
    let job = program.job
    guard let executor = executors.checker(of: job, allowed: program.allowedExecutors()) else { return nil }
    if executor == job.executor { return await execute(check, setup, as: owner) }
    program.job = job.with(payload: "", executor: executor)
    do throws(Failure) {
      let separate = try await prepare(program, credentials: nil, holding: nil)
      let end = await execute(check, separate, as: owner)
      await separate.workspace.remove(separate.group)
      return end
    } catch {
      return CopyEnd(reason: error.reason)
    }
  }

  private func execute(_ check: CopyProgram.Check, _ setup: Setup, as owner: ObjectIdentifier) async -> CopyEnd {
    var order = setup.order
    setup.executor.run(check.command, by: setup.program.job.rules, lenient: "-c", in: &order)
    var group: ControlGroups.Group?
    var end: CopyEnd
    do throws(UVError) {
      // A launcher kills its whole control group at the end, so the check cannot share the program's.
      group = try await workspaces.changes.run { () throws(UVError) -> ControlGroups.Group? in
        try groups?.make(.random(), limits: setup.executor.configuration.limits.group)
      }
      guard !Task.isCancelled, await processes.gate.waitForTurn(in: .checks, as: owner), !Task.isCancelled else {
        throw UVError(code: UVError.cancelled, operation: "start the check")
      }
      let process = try spawn(order, setup, in: group, readsInput: false, grace: .zero)
      let loop = workspaces.loop
      let running = Task(executorPreference: loop) { await wait(for: process, setup, timeout: check.timeout) }
      end = await withTaskCancellationHandler {
        await running.value
      } onCancel: {
        loop.execute { process.assumeIsolated { $0.kill("cancelled") } }
      }
    } catch {
      end = CopyEnd(.notStarted(error), of: setup.program)
    }
    if let group { await workspaces.remove([], group) }
    if !end.isSuccess { end.advice = setup.executor.limitation(ofCheck: check.command) }
    return end
  }

  /// Returns when all of a launcher's processes are gone and their output is read.
  func wait(for process: JobProcess, _ setup: Setup, input: [UInt8]? = nil, timeout: Duration? = nil) async -> CopyEnd {
    let ending = await process.run(input: input, timeout: timeout)
    await processes.clear(after: process, of: setup.program.job.id)
    return CopyEnd(ending, of: setup.program, output: await process.lastOutput(atMost: 1000))
  }

  private func spawn(
    _ order: LaunchOrder, _ setup: Setup, in group: ControlGroups.Group?, readsInput: Bool, grace: Duration,
    onExec: (@Sendable () -> Void)? = nil
  ) throws(UVError) -> JobProcess {
    try spawn(order, isExclusive: setup.program.isExclusive) { (order) throws(UVError) in
      try JobProcess(
        order, job: setup.program.job.id, in: setup.workspace.path, readsInput: readsInput, by: launcher, group: group,
        maxOutputBytes: 1000, killGrace: grace, on: workspaces.loop, mask: setup.mask, onExec: onExec)
    }
  }

  /// Starts a process that ends with the node and, if it is exclusive, with the node's lease.
  func spawn(_ given: LaunchOrder, isExclusive: Bool, _ start: (LaunchOrder) throws(UVError) -> JobProcess)
    throws(UVError) -> JobProcess
  {
    var order = given
    if isExclusive {
      order.deadline = processes.assumeIsolated { $0.deadlineMilliseconds(orEarlier: $0.exclusiveDeadline) }
    }
    let process = try processes.gate.spawn { () throws(UVError) in try start(order) }
    processes.assumeIsolated {
      guard isExclusive else { return $0.addExempt(process.pid) }
      $0.add(process.pid)
      $0.bind(ifRunning: process.pid)
    }
    return process
  }
}
