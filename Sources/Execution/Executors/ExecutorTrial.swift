import EventLoop
import Glibc
import JobModel

/// Takes every step of a start with an executor's user, limits and isolation. It only inspects the executor's program,
/// since running that could have effects.
struct ExecutorTrial: Sendable {
  let settings: JobSettings
  let processes: ProcessGuard
  let launcher: Launcher
  let groups: ControlGroups?
  let workspaces: Workspaces

  /// Succeeds if `$1` is a binary, or a script whose interpreter exists, also behind a plain env(1).
  private static let inspection = """
    program=$(command -v -- "$1") || exit
    case $program in */*) ;; *) exit 0;; esac
    [ -f "$program" ] && [ -x "$program" ] || exit
    [ -r "$program" ] || exit 0
    read -r line <"$program"
    case $line in ?ELF*) exit 0;; '#!'*) set -- ${line#??};; *) exit 1;; esac
    [ -x "$1" ] || exit
    case $1 in */env) ;; *) exit 0;; esac
    [ "$2" != -S ] || shift
    case $2 in ''|-*|*[!A-Za-z0-9_.+-]*) ;; *) command -v -- "$2";; esac
    """

  /// Call it on the loop.
  func passes(_ executor: ProcessExecutor) async -> Bool {
    let workspace = Workspace(in: workspaces, for: executor, groups)
    var group: ControlGroups.Group?
    var ending: JobEnding
    do throws(UVError) {
      group = try await workspace.make()
      ending = try await run(executor, in: workspace, group)
    } catch {
      ending = .notStarted(error)
    }
    await workspace.remove(group)
    if case .exited(0) = ending { return true }
    return false
  }

  private func run(_ executor: ProcessExecutor, in workspace: Workspace, _ group: ControlGroups.Group?)
    async throws(UVError) -> JobEnding
  {
    let job = Job(
      id: JobID(trusted: "executor-trial"), callerID: "", contextID: "", payload: "\n",
      runner: RunnerName(trusted: "-"),
      executor: executor.configuration.name)
    let payloadFile = try await workspace.write(payload: job.payload)
    let environment = settings.environment(of: executor).map { "\($0.key)=\($0.value)" }
    var order = executor.order(
      for: job, payloadFile: payloadFile, environment: environment, wrapperEnvironment: { environment }, by: launcher,
      groupBoundsProcesses: groups?.boundsProcesses ?? false)
    order.command = ["/bin/sh", "-c", Self.inspection, "sh", executor.installedProgram ?? "/bin/sh"]
    await processes.gate.waitForTurn(in: .jobs)
    let process = try processes.gate.spawn { () throws(UVError) in
      try JobProcess(
        order, job: job.id, in: workspace.path, readsInput: false, by: launcher, group: group, maxOutputBytes: 1000,
        killGrace: .zero, on: workspaces.loop)
    }
    await processes.add(process.pid)
    let ending = await process.run(input: nil, timeout: .seconds(10))
    await processes.clear(after: process, of: job.id)
    return ending
  }
}

extension ProcessExecutor {
  /// The executor's program; `nil` if the job supplies it, as its payload or in its workspace.
  fileprivate var installedProgram: String? {
    let program = configuration.command[0]
    return program.contains("{payload") || program.contains("/") && !program.hasPrefix("/") ? nil : program
  }

  /// Attributes a failed launch; `nil` if the job would fail anywhere.
  func fault(for error: UVError, of job: Job) -> StartFault? {
    if error.code == -E2BIG { return nil }
    let setsPath = job.environment["PATH"] != nil || job.attachments.secretEnvironment["PATH"] != nil
    // A NUL in an argument or variable gives `invalid`, but so do several steps of the isolation.
    guard let program = installedProgram, program.hasPrefix("/") || !setsPath, error.code != UVError.invalid else {
      return .unknown
    }
    return .machine
  }
}
