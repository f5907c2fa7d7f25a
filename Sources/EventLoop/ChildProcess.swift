import CLibUV
import CSpawn
import Glibc

/// How a process ended.
public struct ExitStatus: Hashable, Sendable {
  /// The exit code; meaningless if a signal ended the process.
  public let code: Int64
  /// The signal that ended it, or 0.
  public let signal: Int32

  /// Creates a status; pass 0 as `signal` for a normal exit.
  public init(code: Int64, signal: Int32) {
    self.code = code
    self.signal = signal
  }

  /// Decodes a wait(2) status, as `WTERMSIG` and `WEXITSTATUS` do.
  public init(waitStatus status: Int32) {
    signal = status & 0x7F
    code = signal == 0 ? Int64(status >> 8 & 0xFF) : 0
  }
}

/// A child process, from its start until it is reaped. The loop detects its exit by polling a pidfd (pidfd_open(2)).
public final class ChildProcess: LoopHandle, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  /// What a standard stream of the child is connected to.
  public enum Stream: Hashable, Sendable {
    case null
    case pipe
    case inherit
  }

  /// The program to run and the context it starts in.
  public struct Options: Sendable {
    /// A path, or a name to be looked up in the child's `PATH`.
    public var executable: String
    /// The name shown in process listings (`argv[0]`); `nil` uses `executable`.
    public var name: String?
    /// The arguments after `argv[0]`.
    public var arguments: [String]
    /// The complete environment as `NAME=value` entries; nothing is inherited.
    public var environment: [String]
    /// The directory the child starts in; `nil` keeps the parent's.
    public var workingDirectory: String?
    /// The source of the child's standard input.
    public var stdin: Stream
    /// The destination of the child's standard output.
    public var stdout: Stream
    /// The destination of the child's standard error.
    public var stderr: Stream
    /// Whether the child leads a new session and process group, both identified by its pid (setsid(2)).
    public var newSession: Bool
    /// Up to five descriptors to pass to the child as 3, 4 and so on; -1 fills the slot with /dev/null.
    ///
    /// The child copies them into their slots in order with dup2(2), which would overwrite a later descriptor whose
    /// number is that of an earlier slot. So get all but the first from `ChildProcess.inheritableCopy`.
    public var inherited: [Int32]

    /// Creates options that default to an empty environment and /dev/null for all standard streams.
    public init(
      executable: String, name: String? = nil, arguments: [String] = [], environment: [String] = [],
      workingDirectory: String? = nil,
      stdin: Stream = .null, stdout: Stream = .null, stderr: Stream = .null, newSession: Bool = false,
      inherited: [Int32] = []
    ) {
      self.executable = executable
      self.name = name
      self.arguments = arguments
      self.environment = environment
      self.workingDirectory = workingDirectory
      self.stdin = stdin
      self.stdout = stdout
      self.stderr = stderr
      self.newSession = newSession
      self.inherited = inherited
    }
  }

  /// The process ID. The system may reuse it once the child is reaped, which is when `exit` returns.
  public let pid: Int32
  /// The pipe to the child's standard input, if requested. The caller must close it.
  public private(set) var stdin: PipeStream?
  /// The pipe from the child's standard output, if requested. The caller must close it.
  public private(set) var stdout: PipeStream?
  /// The pipe from the child's standard error, if requested. The caller must close it.
  public private(set) var stderr: PipeStream?
  /// The pidfd, which becomes readable when the process exits.
  private let descriptor: Int32
  private let leadsGroup: Bool
  private let exitStatus: Promise<ExitStatus>
  private var status: ExitStatus? { exitStatus.current }

  private init(pid: Int32, descriptor: Int32, leadsGroup: Bool, on loop: EventLoop) {
    self.pid = pid
    self.descriptor = descriptor
    self.leadsGroup = leadsGroup
    exitStatus = Promise(on: loop)
    super.init(uv_poll_t.self, kind: "process", on: loop)
  }

  /// Reserves nine low descriptor numbers for good, so that `spawn` costs the same however many descriptors are open.
  /// Call it before many are.
  public static func reserveDescriptors() { hero_spawn_reserve() }

  /// Duplicates a descriptor to a number that suits `Options.inherited`. The copy is closed on exec.
  /// - Returns: the copy, which the caller must close, or -1 with `errno` set.
  public static func inheritableCopy(of descriptor: Int32) -> Int32 { fcntl(descriptor, F_DUPFD_CLOEXEC, 16) }

  /// Starts a program with default signal actions, an empty signal mask, and no descriptors other than the standard
  /// streams and `Options.inherited`.
  /// - Throws: the error of execve(2), clone(2) or chdir(2), or `UVError.invalid` if a string contains a zero byte. A
  ///   failure leaves no process or handle behind.
  public static func spawn(_ options: Options, on loop: EventLoop) throws(UVError) -> ChildProcess {
    loop.preconditionCurrent()
    let name = options.name ?? options.executable
    let operation = "run \(name)"
    let strings = [options.executable, name, options.workingDirectory ?? ""] + options.arguments + options.environment
    guard !strings.contains(where: \.hasZeroByte) else {
      throw UVError(code: UVError.invalid, operation: operation)
    }
    guard let executable = Spawn.locate(options.executable, environment: options.environment) else {
      throw UVError(code: UVError.noEntry, operation: operation)
    }
    let streams = try ChildStreams(stdin: options.stdin, stdout: options.stdout, stderr: options.stderr, on: loop)
    defer { streams.closeTheirs() }
    do throws(UVError) {
      let pid = Spawn.start(
        executable, argv: [name] + options.arguments, environment: options.environment,
        workingDirectory: options.workingDirectory, newSession: options.newSession,
        descriptors: streams.theirs + options.inherited)
      try UVError.check(pid, operation)
      let child = try watch(pid, leadsGroup: options.newSession, operation, on: loop)
      (child.stdin, child.stdout, child.stderr) = (streams.ours[0], streams.ours[1], streams.ours[2])
      return child
    } catch {
      streams.closeOurs()
      throw error
    }
  }

  /// Takes over a child that this process spawned before an exec, and has not reaped.
  package static func adopt(_ pid: Int32, on loop: EventLoop) throws(UVError) -> ChildProcess {
    try watch(pid, leadsGroup: false, "watch process \(pid)", on: loop)
  }

  package var isReaped: Bool { status != nil }

  /// Starts watching a newly spawned process for its exit.
  private static func watch(
    _ pid: Int32, leadsGroup: Bool, _ operation: String, on loop: EventLoop
  ) throws(UVError) -> ChildProcess {
    let descriptor = hero_open_pidfd(pid)
    guard descriptor >= 0 else {
      let error = UVError(errno: errno, operation: operation)
      // Without a pidfd the exit would go unnoticed.
      Glibc.kill(pid, SIGKILL)
      waitpid(pid, nil, 0)
      throw error
    }
    let child = ChildProcess(pid: pid, descriptor: descriptor, leadsGroup: leadsGroup, on: loop)
    let handle: UnsafeMutablePointer<uv_poll_t> = child.pointer()
    let code = uv_poll_init(loop.uv, handle, descriptor)
    precondition(code == 0, "uv_poll_init: \(code)")
    child.opened()
    loop.children.insert(pid)
    uv_poll_start(handle, Int32(UV_READABLE.rawValue)) { handle, _, _ in
      let child = ChildProcess.of(handle!)
      child.loop.runCallback { _ in child.reap() }
    }
    return child
  }

  private func reap() {
    var waitStatus: Int32 = 0
    let reaped = waitpid(pid, &waitStatus, WNOHANG)
    guard reaped != 0 else { return }
    precondition(reaped == pid, "somebody else reaped process \(pid)")
    loop.children.remove(pid)
    uv_poll_stop(pointer())
    exitStatus.resolve(ExitStatus(waitStatus: waitStatus))
    if isClosed { closeHandle() }
  }

  /// Waits for the process to exit. Any number of tasks may wait, even after `close`.
  public func exit() async -> ExitStatus { await exitStatus.value() }

  /// Sends a signal to the process, unless it has ended.
  public func kill(_ signal: Int32) {
    loop.preconditionCurrent()
    if status == nil { Glibc.kill(pid, signal) }
  }

  /// Signals the child's process group, unless the child has ended. Requires `Options.newSession`.
  public func killGroup(_ signal: Int32) {
    loop.preconditionCurrent()
    precondition(leadsGroup, "the child shares the group of this process")
    if status == nil { Glibc.kill(-pid, signal) }
  }

  /// Defers closing until the child has been reaped. Does not kill a running child.
  override func closeHandle() {
    guard status != nil else { return }
    super.closeHandle()
    // Close the pidfd only after uv_close, which removes the descriptor from epoll by number. In the other order, the
    // number could already belong to another descriptor.
    Glibc.close(descriptor)
  }
}

extension EventLoop {
  /// Makes orphaned descendants children of this process instead of pid 1 (prctl(2), PR_SET_CHILD_SUBREAPER). The
  /// caller must reap them with `reapOrphan`.
  public func adoptOrphans() { _ = hero_adopt_orphans() }

  /// Returns whether a child was adopted (`adoptOrphans`) rather than spawned by `ChildProcess`. Call it on the loop.
  public func isOrphan(_ pid: Int32) -> Bool {
    preconditionCurrent()
    return !children.contains(pid)
  }

  /// Reaps an adopted child that has exited. Call it on the loop.
  public func reapOrphan(_ pid: Int32) {
    if isOrphan(pid) { waitpid(pid, nil, WNOHANG) }
  }
}
