import EventLoop
import Glibc
import JobModel

/// The helper program through which a node starts each job (`Sources/C/CLauncher`). It drops privileges, sets resource
/// limits, runs the job's command with the job's environment, and reports once all of the job's processes have exited.
///
/// The file is opened once and executed by its descriptor, so a running node keeps its matching launcher when an
/// upgrade replaces the file.
public final class Launcher: Sendable {
  /// The name of the executable, which is installed beside the node's binary.
  public static let fileName = "hero-launcher"

  /// The absolute path, which is appended to an executor's wrapper command.
  package let path: String
  /// An open descriptor of the executable.
  private let program: Int32
  /// A pipe whose write end only the node holds, so that every launcher sees EOF when the node exits.
  private let livenessPipe: (read: Int32, write: Int32)

  /// Opens the launcher.
  /// - Parameter path: absolute.
  /// - Throws: `UnusableLauncher` if it is missing, or others than root and the node's user may change it.
  public init(path: String) throws(UnusableLauncher) {
    func refusal(_ reason: String) -> UnusableLauncher { UnusableLauncher(path: path, reason: reason) }
    self.path = path
    guard path.hasPrefix("/") else { throw refusal("is not an absolute path") }
    let file = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw refusal("\(UVError(errno: errno, operation: "open"))") }
    defer { close(file) }
    var status = stat()
    guard fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_mode & 0o111 != 0 else {
      throw refusal("is not a program")
    }
    guard status.st_uid == 0 || status.st_uid == geteuid() else {
      throw refusal("belongs to another user (uid \(status.st_uid))")
    }
    // A developer's build may be writable by their private group; a root node does not accept that.
    guard status.st_mode & (geteuid() == 0 ? 0o022 : 0o002) == 0 else { throw refusal("is writable by other users") }
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw refusal("\(UVError(errno: errno, operation: "make a pipe"))") }
    defer { for end in ends { close(end) } }
    program = ChildProcess.inheritableCopy(of: file)
    livenessPipe = (ChildProcess.inheritableCopy(of: ends[0]), ChildProcess.inheritableCopy(of: ends[1]))
    guard program >= 0 && livenessPipe.read >= 0 && livenessPipe.write >= 0 else {
      throw refusal("\(UVError(errno: EMFILE, operation: "open"))")
    }
  }

  /// Opens the launcher in the directory of the running binary.
  public convenience init() throws(UnusableLauncher) {
    let own = RunningProgram.path
    let directory = own[..<(own.lastIndex(of: "/") ?? own.startIndex)]
    try self.init(path: "\(directory)/\(Self.fileName)")
  }

  /// The ends of the pipe by which the running launchers watch this process.
  func keepLivenessPipe() -> [KeptDescriptor] {
    [KeptDescriptor(livenessPipe.read), KeptDescriptor(livenessPipe.write)]
  }

  /// Replaces this object's pipe, which no launcher may be watching, by a kept one.
  func adopt(livenessPipe ends: [KeptDescriptor]) throws(UVError) {
    for (kept, own) in zip(ends.map { $0.take() }, [livenessPipe.read, livenessPipe.write]) {
      guard dup2(kept, own) >= 0, fcntl(own, F_SETFD, FD_CLOEXEC) == 0 else {
        throw UVError(errno: errno, operation: "keep the launchers' pipe")
      }
      close(kept)
    }
  }

  deinit {
    for descriptor in [program, livenessPipe.read, livenessPipe.write] where descriptor >= 0 { close(descriptor) }
  }

  /// Returns the options that spawn the launcher for a job.
  /// - Parameter lastDescriptor: the `ExecPipe` or the channel, whichever the job's order announces.
  package func options(
    for job: LauncherProcess.Assignment, orderFile: MemoryFile, lastDescriptor: Int32?
  ) -> ChildProcess.Options {
    // These become descriptors 3 to 7 (launcher.h), so 5 is the launcher itself. -1 stands in for a missing group.
    var inherited = [orderFile.descriptor, livenessPipe.read, program]
    if job.group != nil || lastDescriptor != nil { inherited.append(job.group?.descriptor ?? -1) }
    if let lastDescriptor { inherited.append(lastDescriptor) }
    return ChildProcess.Options(
      executable: "/proc/self/fd/5", name: Self.fileName, arguments: [job.id.rawValue], environment: [],
      workingDirectory: job.directory, stdin: job.readsInput ? .pipe : .null, stdout: .pipe, stderr: .pipe,
      newSession: true, inherited: inherited)
  }
}

extension Launcher {
  /// Tests whether an executor's sandbox works on this machine, by running `/bin/true` in it.
  /// - Parameter directory: the working directory of the trial job.
  /// - Throws: which step failed, and why.
  public func trySandbox(of executor: ProcessExecutor, in directory: String, on loop: EventLoop) async throws(UVError) {
    let trial = Job(
      id: JobID(trusted: "sandbox-trial"), callerID: "", contextID: "", payload: "", runner: RunnerName(trusted: "-"),
      executor: executor.configuration.name)
    var order = executor.order(
      for: trial, payloadFile: nil, environment: [], wrapperEnvironment: { [] }, by: self)
    order.command = ["/bin/true"]
    order.limits = ResourceLimits()
    let process = try JobProcess(
      order, job: trial.id, in: directory, readsInput: false, by: self, maxOutputBytes: 1000, killGrace: .zero, on: loop
    )
    let ending = await process.run(input: nil, timeout: .seconds(10))
    await process.close()
    switch ending {
    case .exited(0): return
    case .notStarted(let error): throw error
    default: throw UVError(errno: EPROTO, operation: "run /bin/true in a sandbox (\(ending))")
    }
  }
}

/// Why a launcher cannot be used.
public struct UnusableLauncher: Error, CustomStringConvertible, Sendable {
  /// Where the launcher was expected.
  public let path: String
  /// The check or system call that failed, worded for the operator.
  public let reason: String

  public var description: String { "the launcher \(path): \(reason)" }
}
