import EventLoop
import Glibc
import JobModel

/// A running launcher, and the pipes of its current job. With a channel, it can take one job after another
/// (`Sources/C/CLauncher/reuse.c`). Use it on the loop.
package final class LauncherProcess: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// What a launcher is given for one job.
  package struct Assignment {
    /// The encoded `LaunchOrder`.
    package let order: [UInt8]
    /// Shown by ps(1) in the launcher's command line.
    package let id: JobID
    /// The job's working directory.
    package let directory: String
    /// Whether the job's standard input is a pipe; otherwise it is empty.
    let readsInput: Bool
    let group: ControlGroups.Group?
  }

  /// The node's ends of a job's standard streams, which `JobProcess` closes.
  struct Streams {
    let stdin, stdout, stderr: PipeStream?
  }

  /// `nil` if it was reaped before a restart in place.
  private let child: ChildProcess?
  private let channel: DescriptorChannel?
  /// Holds the current job's order, into which the launcher writes its `LaunchReport`.
  private let orderFile: MemoryFile
  private(set) var streams: Streams
  /// Whether the launcher has reported that its job's processes are gone, and was given no job since.
  private var isIdle = false
  /// A signal may arrive after the job that it was meant for has ended, so such a launcher gets no other job.
  private var wasSignalled = false

  let startTime = ContinuousClock.now
  package let pid: Int32
  /// Whether the launcher can take another job.
  var isReusable: Bool { isIdle && !wasSignalled && channel?.isClosed == false }

  /// Starts a launcher that exits after its job.
  /// - Parameter execPipe: closes when the job's command starts or fails to start.
  convenience init(_ launcher: Launcher, for job: Assignment, execPipe: ExecPipe?, on loop: EventLoop) throws(UVError) {
    try self.init(launcher, for: job, channel: nil, lastDescriptor: execPipe?.descriptor, on: loop)
  }

  /// Starts a launcher that waits for another job after this one, whose order must have `allowsReuse` set.
  convenience init(reusable launcher: Launcher, for job: Assignment, on loop: EventLoop) throws(UVError) {
    let ends = try DescriptorChannel.make(on: loop)
    defer { Glibc.close(ends.theirs) }
    do throws(UVError) {
      try self.init(launcher, for: job, channel: ends.ours, lastDescriptor: ends.theirs, on: loop)
    } catch {
      ends.ours.close()
      throw error
    }
  }

  private init(
    _ launcher: Launcher, for job: Assignment, channel: DescriptorChannel?, lastDescriptor: Int32?, on loop: EventLoop
  ) throws(UVError) {
    let file = try MemoryFile(job.order)
    var options = launcher.options(for: job, orderFile: file, lastDescriptor: lastDescriptor)
    if channel != nil { options.arguments.append(Self.roomForIDs) }
    let child: ChildProcess
    do throws(UVError) { child = try ChildProcess.spawn(options, on: loop) } catch {
      file.close()
      throw error
    }
    (self.child, pid) = (child, child.pid)
    orderFile = file
    self.channel = channel
    streams = Streams(stdin: child.stdin, stdout: child.stdout, stderr: child.stderr)
  }

  /// Takes over a launcher after a restart in place. Its channel is closed, so it exits after its job.
  init(_ kept: KeptLauncher, on loop: EventLoop) throws(UVError) {
    func open(_ end: KeptDescriptor?) throws(UVError) -> PipeStream? {
      if let end { try PipeStream.adopt(end.take(), on: loop) } else { nil }
    }
    pid = Int32(kept.pid)
    child = kept.isReaped ? nil : try ChildProcess.adopt(pid, on: loop)
    channel = nil
    orderFile = MemoryFile(adopting: kept.order.take())
    streams = Streams(stdin: try open(kept.stdin), stdout: try open(kept.stdout), stderr: try open(kept.stderr))
  }

  func keep() -> KeptLauncher {
    let ends = [streams.stdin, streams.stdout, streams.stderr].map { $0?.fileDescriptor.map { KeptDescriptor($0) } }
    return KeptLauncher(
      pid: Int(pid), isReaped: child?.isReaped ?? true, order: KeptDescriptor(orderFile.descriptor), stdin: ends[0],
      stdout: ends[1], stderr: ends[2])
  }

  /// An argument that the launcher overwrites with the IDs of later jobs.
  private static let roomForIDs = String(repeating: " ", count: JobID.maximumBytes)

  /// Gives a reusable launcher its next job.
  /// - Throws: the system's error, for example if the launcher has just exited. The job has not started then.
  func assign(_ job: Assignment) throws(UVError) {
    guard let channel, let child else { preconditionFailure("a launcher for one job was given another") }
    // The descriptors that are opened only to be sent.
    var opened: [Int32] = []
    defer { for descriptor in opened { Glibc.close(descriptor) } }
    func open(_ path: String, _ flags: Int32) throws(UVError) -> Int32 {
      let descriptor = Glibc.open(path, flags | O_CLOEXEC)
      guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open \(path)") }
      opened.append(descriptor)
      return descriptor
    }
    let pipes = try ChildStreams(stdin: job.readsInput ? .pipe : .null, stdout: .pipe, stderr: .pipe, on: child.loop)
    defer { pipes.closeTheirs() }
    do throws(UVError) {
      var descriptors = pipes.theirs
      if !job.readsInput { descriptors[0] = try open("/dev/null", O_RDWR) }
      if let group = job.group { descriptors.append(group.descriptor) }
      descriptors.append(try open(job.directory, O_RDONLY | O_DIRECTORY))
      try orderFile.overwrite(with: LaunchReport.markedNotTaken(job.order))
      try channel.send(job.id.rawValue, descriptors: descriptors)
    } catch {
      pipes.closeOurs()
      throw error
    }
    // `ProcessGuard` resumes only stopped launchers that have a job.
    child.kill(SIGCONT)
    isIdle = false
    streams = Streams(stdin: pipes.ours[0], stdout: pipes.ours[1], stderr: pipes.ours[2])
  }

  /// Waits until the launcher has finished with its job.
  /// - Returns: the signal that ended the launcher; 0 if it has exited or waits for another job.
  package func finish() async -> Int32 {
    isIdle = await channel?.receive() ?? false
    return isIdle ? 0 : await child?.exit().signal ?? 0
  }

  /// Returns what the launcher has reported about its current job so far.
  /// - Parameter command: the job's program, for error messages.
  func report(command: String) -> LaunchReport { LaunchReport(from: orderFile, command: command) }

  /// What the job's processes have consumed, once it has ended.
  var usage: ResourceUsage? {
    orderFile.read(at: LaunchOrder.usageOffset, count: 16).withUnsafeBytes { bytes in
      guard bytes.count == 16 else { return nil }
      return ResourceUsage(
        cpuMicroseconds: bytes.loadUnaligned(as: Int.self),
        peakMemoryBytes: bytes.loadUnaligned(fromByteOffset: 8, as: Int.self) &* 1024)
    }
  }

  /// The processes that the launcher has killed after the job's successful exit, once it has ended.
  /// - Parameter mask: for the job's secrets, since a process may choose its own name.
  func leftovers(maskedBy mask: OutputMask?) -> (killed: LeftoverProcesses, areUnfinished: Bool)? {
    // The order's `size` and `flags`. After a restart in place, another release may have written them.
    let header = orderFile.read(at: 8, count: 16)
    guard header.count == 16 else { return nil }
    let (size, flags) = header.withUnsafeBytes { $0.loadUnaligned(as: (Int, UInt64).self) }
    guard flags & LaunchOrder.leftoversFlag != 0 else { return nil }
    let bytes = orderFile.read(at: size, count: LaunchOrder.leftoversSize)
    guard bytes.count == LaunchOrder.leftoversSize,
      case (let count, let unfinished) = bytes.withUnsafeBytes({ $0.loadUnaligned(as: (UInt32, UInt32).self) }),
      count > 0
    else { return nil }
    let names = stride(from: 8, to: bytes.count, by: LaunchOrder.processNameSize).map { start -> String in
      var name = Array(bytes[start...].prefix(LaunchOrder.processNameSize).prefix { $0 != 0 })
      if var mask {
        name = name.withUnsafeBytes { mask.pass($0) }
        name += mask.finish()
      }
      return String(decoding: name, as: UTF8.self)
    }
    return LeftoverProcesses(count: Int(count), names: names).map { ($0, unfinished != 0) }
  }

  /// Sends a signal to the launcher, unless it has ended.
  package func kill(_ signal: Int32) {
    wasSignalled = true
    child?.kill(signal)
  }

  /// Ends a launcher that has finished with its job. It has no descendants, so nothing outlives it. Call it once.
  package func close() {
    orderFile.close()
    channel?.close()
    child?.kill(SIGKILL)
    child?.close()
  }

  /// Waits until the launcher has been reaped.
  func reaped() async { _ = await child?.exit() }
}
