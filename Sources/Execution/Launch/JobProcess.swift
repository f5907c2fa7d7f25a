import EventLoop
import Glibc
import JobFiles
import JobModel

/// Supervises a job's processes: captures their output, enforces the timeout and reports how they ended.
///
/// The node's direct child is the launcher, which spawns the job's main process and reports once all of the job's
/// processes are gone.
package actor JobProcess {
  package nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// The launcher's process ID.
  package nonisolated let pid: Int32

  /// `nil` after `close`, when it may run another job and must not be signalled.
  private var launcher: LauncherProcess?
  private let pool: LauncherPool?
  private let streams: LauncherProcess.Streams
  nonisolated let group: ControlGroups.Group?
  /// The job's program without arguments, for error messages.
  private let command: String
  private let cpuSeconds: Int?
  /// The time between SIGTERM and the kill of all processes.
  private let killGrace: Duration
  private var stdout: OutputCapture
  private var stderr: OutputCapture
  /// For standard output and standard error; empty if the job has no secrets.
  private var masks: [OutputMask]
  /// Why the job was told to end (timeout or stop request); `nil` if it was not.
  private var cause: JobEnding?
  private let timer: Timer
  private var openStreams = 0
  /// How much input was written to `streams.stdin`.
  private var inputOffset = 0
  /// Signalled on new output and on `close`.
  package nonisolated let outputSignal: ChangeSignal
  /// After `run`: whether processes of the job may have outlived the launcher.
  private(set) var hasSurvivors = false
  /// Resumed when a stream ends, and when unstored output appears or reaches `flushThreshold`.
  private let outputWaiters: Waiters
  private let execPipe: ExecPipe?
  private var spool = OutputSpool()
  private(set) var clock = OutputClock()
  /// Whether the store may have some of the output.
  private var hasPieces = false
  /// The number of output bytes received since `keepOutput` last flushed.
  private var unstoredBytes = 0
  /// This much new output is flushed immediately; less is flushed after a second.
  private var flushThreshold: Int { isLarge ? Self.backlogLimit / 2 : 65_536 }
  /// With this much unstored output, a large one is not read further, which blocks the job's writes.
  private static var backlogLimit: Int { 1 << 20 }
  private var isLarge: Bool { max(stdout.headCount, stderr.headCount) > OutputPiece.inlineBytes }
  private var waitsForStore = false
  private var isPaused = false
  private var outputHandler: (@Sendable ([UInt8], _ isStderr: Bool) -> Void)?
  private var copy: OutputCopy?
  /// After `run`: what the job consumed, if its launcher could tell.
  private(set) var usage: ResourceUsage?
  /// After `run`: the processes that outlived a successful main process, and were killed.
  private(set) var leftovers: (killed: LeftoverProcesses, areUnfinished: Bool)?
  private var hasTakenLastPieces = false
  private let oomKills: OOMKillCounter
  private let oomKillsAtStart: Int?

  /// Starts the job. On the loop.
  /// - Parameters:
  ///   - directory: where the job starts.
  ///   - pool: supplies the launcher and takes it back; `nil` starts one for this job alone, as does `onExec`.
  ///   - group: its control group, which the caller closes.
  ///   - readsInput: whether the job's standard input is a pipe, which `run` feeds; otherwise it is empty.
  ///   - onExec: called on the loop when the job's command runs; not at all if it cannot.
  package init(
    _ order: LaunchOrder, job: JobID, in directory: String, readsInput: Bool, by launcher: Launcher,
    from pool: LauncherPool? = nil, group: ControlGroups.Group? = nil, maxOutputBytes: Int, killGrace: Duration,
    on loop: EventLoop,
    mask: OutputMask? = nil, oomKills: OOMKillCounter = .ofNode, onExec: (@Sendable () -> Void)? = nil
  ) throws(UVError) {
    self.loop = loop
    outputWaiters = Waiters(on: loop)
    outputSignal = ChangeSignal(on: loop)
    command = order.command[0]
    cpuSeconds = order.limits.cpuSeconds
    self.group = group
    (self.oomKills, oomKillsAtStart) = (oomKills, oomKills.count)
    var order = order
    order.hasGroup = group != nil
    order.reportsStart = onExec != nil
    let pool = order.reportsStart ? nil : pool
    self.pool = pool
    order.allowsReuse = pool != nil
    let assignment = LauncherProcess.Assignment(
      order: try order.encoded(in: directory), id: job, directory: directory, readsInput: readsInput, group: group)
    var execPipe: ExecPipe?
    let process: LauncherProcess
    do throws(UVError) {
      if onExec != nil { execPipe = try ExecPipe(on: loop) }
      if let pool {
        process = try pool.start(assignment, by: launcher)
      } else {
        process = try LauncherProcess(launcher, for: assignment, execPipe: execPipe, on: loop)
      }
    } catch {
      execPipe?.close()
      throw error
    }
    self.execPipe = execPipe
    self.launcher = process
    pid = process.pid
    streams = process.streams
    self.killGrace = killGrace
    masks = mask.map { [$0, $0] } ?? []
    stdout = OutputCapture(limit: maxOutputBytes)
    stderr = OutputCapture(limit: maxOutputBytes)
    timer = Timer(on: loop)
    execPipe?.wait { [command] in
      if case .failed = process.report(command: command) { return }
      onExec?()
    }
  }

  /// Feeds `input`, collects the output, and returns when the launcher has finished with the job.
  /// - Parameter timeout: from now until SIGTERM; `nil` for no limit.
  package func run(input: [UInt8]?, inputFile: OpenFile? = nil, timeout: Duration?) async -> JobEnding {
    openStreams = (streams.stdout == nil ? 0 : 1) + (streams.stderr == nil ? 0 : 1)
    collect(streams.stdout, isStderr: false)
    collect(streams.stderr, isStderr: true)
    if let timeout, cause == nil {
      timer.schedule(after: timeout) { [unowned self] in self.assumeIsolated { $0.timeOut() } }
    }
    if let input { send(inputOffset == 0 ? input : Array(input.dropFirst(inputOffset))) }
    if let inputFile {
      Task(executorPreference: loop) { await self.feed(inputFile) }
    } else if streams.stdin?.queuedBytes ?? 0 > 0 {
      Task(executorPreference: loop) { await self.endInput() }
    } else {
      streams.stdin?.close()
    }
    let launcherSignal = await launcher?.finish() ?? 0
    timer.cancel()
    streams.stdin?.close()
    let report = launcher?.report(command: command) ?? .missing
    // No more is left than the pipes hold.
    stopWaitingForStore()
    if case .ended = report { usage = launcher?.usage }
    if case .missing = report { hasSurvivors = true }
    if case .failed(let error) = report { return .notStarted(error) }
    if let cause { return cause }
    guard case .ended(let status, let hasSurvivors) = report else { return .lost(signal: launcherSignal) }
    self.hasSurvivors = hasSurvivors
    if status.signal == 0, status.code == 0 { leftovers = launcher?.leftovers(maskedBy: masks.first?.restarted) }
    // The kernel kills its victim before the rest of the group, so a shell may see that and exit first.
    let mayLackMemory = status.signal == SIGKILL || group?.declaredMemory != nil
    if mayLackMemory, let events = group?.memoryEvents, events["oom_kill", default: 0] > 0 {
      if let bytes = group?.declaredMemory, events["oom", default: 0] > 0 { return .overDeclaredMemory(bytes: bytes) }
      return .outOfMemory(byOwnLimit: events["oom", default: 0] > 0)
    }
    // A shell reports a killed command as 128 plus the signal.
    if status.signal == SIGKILL || status.code == 128 + Int64(SIGKILL), let oomKillsAtStart,
      oomKills.count ?? 0 > oomKillsAtStart, group?.memoryEvents["oom_kill"] != 0
    {
      return .probablyOutOfMemory(status.signal != 0 ? .signalled(status.signal) : .exited(status.code))
    }
    if let cpuSeconds, status.signal == SIGXCPU || status.signal == SIGKILL {
      return .outOfProcessorTime(limit: cpuSeconds, signal: status.signal)
    }
    return status.signal != 0 ? .signalled(status.signal) : .exited(status.code)
  }

  /// After `run`: reads all that the pipes hold, and waits for EOF on both.
  /// - Returns: `false` on timeout; a process that is not a descendant of the launcher may still hold a pipe open.
  func outputEnded(within time: Duration) async -> Bool {
    readWhatIsLeft()
    if await outputWaiters.waitUnlessCancelled(while: { openStreams > 0 }, atMost: time) { return true }
    // A busy node sees the timeout before it polls the pipes.
    readWhatIsLeft()
    return openStreams == 0
  }

  private func readWhatIsLeft() {
    for stream in [streams.stdout, streams.stderr] { stream?.readWhatIsLeft() }
    execPipe?.readWhatIsLeft()
  }

  /// Releases all resources. Must be the last call.
  package func close() {
    for index in masks.indices { capture(masked: masks[index].finish(), isStderr: index == 1) }
    for stream in [streams.stdout, streams.stderr] { stream?.close() }
    execPipe?.close()
    timer.close()
    if let launcher {
      if let pool { pool.release(launcher) } else { launcher.close() }
    }
    launcher = nil
    outputSignal.signal()
  }

  /// Sends SIGTERM to the job's process group, then kills all its processes after the grace period. The first reason
  /// wins.
  package func stop(_ reason: String) { end(.stopped(reason)) }

  /// Sends the signal of a stop in progress once more.
  func repeatStop() { if cause != nil { launcher?.kill(SIGTERM) } }

  /// Kills all of the job's processes immediately.
  package func kill(_ reason: String) {
    if cause == nil { cause = .stopped(reason) }
    killAll()
  }

  /// Whether the job has exited with status 0. A node that was paused sees its timers before it sees that.
  var hasSucceeded: Bool {
    guard case .ended(let status, _)? = launcher?.report(command: command) else { return false }
    return status.signal == 0 && status.code == 0
  }

  private func killAll() {
    // SIGQUIT tells the launcher to kill every process of the job.
    launcher?.kill(SIGQUIT)
    // A job that runs as the node's user can suspend its launcher, so resume it. If the job keeps suspending it, the
    // timer kills the launcher itself. The job's processes are then reparented to the node, whose `ProcessGuard` kills
    // them.
    launcher?.kill(SIGCONT)
    timer.schedule(after: Self.launcherKillTimeout) { [unowned self] in
      self.assumeIsolated { $0.launcher?.kill(SIGKILL) }
    }
  }

  /// How long to wait after SIGQUIT before killing the launcher itself, which spends up to three seconds on killing the
  /// job's processes.
  private static var launcherKillTimeout: Duration { .seconds(5) }

  private func timeOut() {
    guard case .ended? = launcher?.report(command: command) else { return end(.timedOut) }
    // The job has exited, but a busy node sees its timers first. The timeout counts only if the launcher never finishes.
    timer.schedule(after: Self.launcherKillTimeout) { [unowned self] in self.assumeIsolated { $0.end(.timedOut) } }
  }

  private func end(_ cause: JobEnding) {
    guard self.cause == nil else { return }
    self.cause = cause
    launcher?.kill(SIGTERM)
    timer.schedule(after: killGrace) { [unowned self] in self.assumeIsolated { $0.killAll() } }
  }

  /// Before `run`: also passes all output, masked, to `handler` on the loop.
  func forwardOutput(to handler: @escaping @Sendable ([UInt8], _ isStderr: Bool) -> Void) { outputHandler = handler }

  /// Before `run`: also passes all output to `copy`, beginning with the lines that the previous program left unfinished.
  func copyOutput(_ copy: OutputCopy?) {
    self.copy = copy
    self.copy?.pass(stdout.unfinishedLine ?? [], isStderr: false)
    self.copy?.pass(stderr.unfinishedLine ?? [], isStderr: true)
  }

  func finishCopy() { copy?.finish() }

  /// Lets large output leave memory once `spoolOutput` has stored it, and slows the job to the store's pace.
  /// - Parameter resultBytes: the size up to which standard output is still needed as the result.
  func streamOutput(resultBytes: Int) {
    stdout.memoryLimit = max(resultBytes, OutputPiece.inlineBytes)
    stderr.memoryLimit = OutputPiece.inlineBytes
    waitsForStore = true
  }

  /// Reads the job's output from now on, however much of it is unstored.
  func stopWaitingForStore() {
    waitsForStore = false
    adjustReading()
  }

  private func adjustReading() {
    let backlog = stdout.headCount - spool.stdoutBytesStored + stderr.headCount - spool.stderrBytesStored
    guard isPaused != (waitsForStore && isLarge && backlog >= Self.backlogLimit) else { return }
    isPaused.toggle()
    for (stream, isStderr) in [(streams.stdout, false), (streams.stderr, true)] where stream?.isClosed == false {
      if isPaused { stream?.stopReading() } else { collect(stream, isStderr: isStderr) }
    }
  }

  /// Whether a part of the output may be only in the store.
  var isStreamed: Bool { stdout.isStreamed || stderr.isStreamed }

  /// Reads a range of the output so far.
  package func read(_ request: OutputRequest, of record: JobRecord, in store: any FullJobStore)
    async throws(JobStoreError)
    -> OutputPart
  {
    guard isStreamed else { return request.part(of: output, attempt: record.attempt, isFinal: false) }
    return try await store.read(
      request, of: record, attempt: record.attempt, isFinal: false, pending: (spool.nextPieceNumber, unstoredPieces))
  }

  /// The job's output so far, unless `isStreamed`.
  package var output: JobOutput {
    var output = JobOutput(
      stdout: stdout.bytes, stderr: stderr.bytes, stdoutDropped: stdout.dropped, stderrDropped: stderr.dropped,
      stdoutTailBytes: stdout.dropped > 0 ? stdout.end.count : 0,
      stderrTailBytes: stderr.dropped > 0 ? stderr.end.count : 0)
    output.replacesPieces = hasPieces
    return output
  }

  /// Passes new output to `keep` every second or at `flushThreshold`, until the task is cancelled.
  package func spoolOutput(_ keep: ([OutputPiece]) async throws(JobStoreError) -> Void) async {
    while true {
      await outputWaiters.waitUnlessCancelled(while: { unstoredBytes == 0 })
      await outputWaiters.waitUnlessCancelled(while: { unstoredBytes < flushThreshold }, atMost: .seconds(1))
      if Task.isCancelled { return }
      do throws(JobStoreError) { try await keepOutput(keep) } catch {
        // The final write includes all output anyway; retry in case the store recovers before then.
        try? await loop.sleep(for: .seconds(5))
      }
    }
  }

  /// Whether the job's result cannot stand in for its output: there is standard error, standard output was cut, or
  /// pieces are already stored.
  var hasMoreThanResult: Bool {
    hasPieces || isStreamed || stderr.count > 0 || stdout.dropped > 0
      || String(validating: stdout.bytes, as: UTF8.self) == nil
  }

  /// Flushes the output that has not been stored yet.
  /// - Parameter keep: stores the pieces; if it throws, the next call passes that output again.
  private func keepOutput(_ keep: ([OutputPiece]) async throws(JobStoreError) -> Void) async throws(JobStoreError) {
    guard unstoredBytes > 0 else { return }
    let new = unstoredBytes
    unstoredBytes = 0
    var next = spool
    do throws(JobStoreError) {
      let pieces = next.next(stdout, stderr)
      hasPieces = true
      try await keep(pieces)
      // The report's pieces overwrite these with longer ones, whose end a reader would otherwise get twice.
      if hasTakenLastPieces { return }
      spool = next
      stdout.release(upTo: spool.stdoutBytesStored)
      stderr.release(upTo: spool.stderrBytesStored)
      adjustReading()
    } catch {
      unstoredBytes += new
      throw error
    }
  }

  /// The output that is not known to be stored.
  private var unstoredPieces: [OutputPiece] {
    var next = spool
    return next.next(stdout, stderr)
  }

  /// Returns the output that the attempt's report must store. A write that is still in flight no longer counts.
  func takeLastPieces() -> [OutputPiece] {
    hasTakenLastPieces = true
    return unstoredPieces
  }

  /// Standard output as the job's result.
  package var text: String { stdout.text }
  /// The end of standard error, which explains a failure.
  package var errorEnd: String { stderr.end() }
  /// The end of standard error or, if that is empty, of standard output.
  func lastOutput(atMost bytes: Int) -> String { (stderr.count > 0 ? stderr : stdout).end(maximum: bytes) }
  /// After `close`: how often a secret was replaced.
  var replacements: (stdout: Int, stderr: Int) { (masks.first?.count ?? 0, masks.last?.count ?? 0) }

  /// Before `run`: dates the output from the attempt's start instead of the launch.
  func countTime(from start: ContinuousClock.Instant) { clock.backdate(by: start.duration(to: .now)) }

  /// Before `run` or after `close`: adds a line to the job's standard error.
  func warn(_ text: String) {
    let start = [nil, UInt8(ascii: "\n")].contains(stderr.lastByte) ? "" : "\n"
    capture(masked: Array("\(start)hero-supervisor: warning: \(text)\n".utf8), isStderr: true)
  }

  /// Copies a file to standard input as fast as the job reads it.
  private func feed(_ file: OpenFile) async {
    while let stdin = streams.stdin, (try? await stdin.drained()) != nil {
      guard
        let bytes = try? await SideThreads.files.run({ [offset = inputOffset] in try file.read(Chunk.bytes, at: offset)
        })
      else {
        if !stdin.isClosed { kill("cannot read its standard input") }
        return
      }
      if stdin.isClosed { return }
      if bytes.isEmpty { return await endInput() }
      send(bytes)
    }
  }

  private func send(_ input: [UInt8]) {
    streams.stdin?.write(input)
    inputOffset += input.count
  }

  /// Closes standard input. Errors are ignored, since the child need not read its input.
  private func endInput() async {
    try? await streams.stdin?.shutdownWrite()
    streams.stdin?.close()
  }

  private func collect(_ stream: PipeStream?, isStderr: Bool) {
    guard let stream else { return }
    stream.startReading { [unowned self] event in
      self.assumeIsolated { me in
        guard case .bytes(let bytes) = event else { return me.ended(stream) }
        if me.masks.isEmpty { return me.capture(bytes, isStderr: isStderr) }
        me.capture(masked: me.masks[isStderr ? 1 : 0].pass(bytes), isStderr: isStderr)
      }
    }
  }

  private func capture(masked bytes: [UInt8], isStderr: Bool) {
    if !bytes.isEmpty { bytes.withUnsafeBytes { capture($0, isStderr: isStderr) } }
  }

  private func capture(_ bytes: UnsafeRawBufferPointer, isStderr: Bool) {
    outputHandler?(Array(bytes), isStderr)
    copy?.pass(Array(bytes), isStderr: isStderr)
    clock.noteOutput(stdout: stdout.count, stderr: stderr.count)
    if isStderr { stderr.append(bytes) } else { stdout.append(bytes) }
    outputSignal.signal()
    let before = unstoredBytes
    unstoredBytes += bytes.count
    adjustReading()
    if before == 0 || before < flushThreshold && unstoredBytes >= flushThreshold { outputWaiters.resumeAll() }
  }

  private func ended(_ stream: PipeStream) {
    guard !stream.isClosed else { return }
    stream.close()
    openStreams -= 1
    outputWaiters.resumeAll()
  }

  // MARK: Restart in place

  /// Leaves further output in the pipes, for the next program.
  func suspendOutput() { for stream in [streams.stdout, streams.stderr] { stream?.stopReading() } }

  /// Returns `nil` after `close`. The exec must follow before the loop does anything else.
  func keep() -> KeptProcess? {
    guard let launcher else { return nil }
    // The next program finds a shorter line in the capture.
    if stdout.unfinishedLine == nil { copy?.endLine(isStderr: false) }
    if stderr.unfinishedLine == nil { copy?.endLine(isStderr: true) }
    let stopReason: String? = if case .stopped(let reason)? = cause { reason } else { nil }
    return KeptProcess(
      launcher: launcher.keep(),
      group: group.map {
        KeptGroup(path: $0.path, directory: KeptDescriptor($0.descriptor), declaredMemory: $0.declaredMemory)
      },
      command: command, cpuSeconds: cpuSeconds, graceSeconds: killGrace / .seconds(1),
      inputOffset: inputOffset - (streams.stdin?.queuedBytes ?? 0), stdout: stdout, stderr: stderr, spool: spool,
      clock: clock,
      hasPieces: hasPieces, secrets: masks.first?.secrets ?? [], masks: masks.map(\.kept), stopReason: stopReason,
      hasTimedOut: cause == .timedOut, deadline: timer.remaining.map { KeptInstant(.now + $0) })
  }

  /// Takes over a kept process. Its timeout continues, so call `run` without one.
  /// - Parameter mask: a new mask for its secrets.
  static func adopt(_ kept: KeptProcess, mask: OutputMask?, on loop: EventLoop) throws(UVError) -> JobProcess {
    let process = JobProcess(kept, try LauncherProcess(kept.launcher, on: loop), mask, on: loop)
    process.assumeIsolated { $0.resume(kept) }
    return process
  }

  private init(_ kept: KeptProcess, _ launcher: LauncherProcess, _ mask: OutputMask?, on loop: EventLoop) {
    (self.loop, self.launcher, pid, streams, pool, execPipe) = (
      loop, launcher, launcher.pid, launcher.streams, nil, nil
    )
    group = kept.group.map { .init(path: $0.path, descriptor: $0.directory.take(), declaredMemory: $0.declaredMemory) }
    (command, cpuSeconds, killGrace) = (kept.command, kept.cpuSeconds, .seconds(kept.graceSeconds))
    (oomKills, oomKillsAtStart) = (.ofNode, OOMKillCounter.ofNode.count)
    (stdout, stderr, masks) = (kept.stdout, kept.stderr, mask.map { [$0, $0] } ?? [])
    (timer, outputWaiters, outputSignal) = (Timer(on: loop), Waiters(on: loop), ChangeSignal(on: loop))
  }

  private func resume(_ kept: KeptProcess) {
    (inputOffset, spool, clock, hasPieces) = (kept.inputOffset, kept.spool, kept.clock, kept.hasPieces)
    unstoredBytes = stdout.count - spool.stdoutBytesStored + stderr.count - spool.stderrBytesStored
    cause = kept.hasTimedOut ? .timedOut : kept.stopReason.map { .stopped($0) }
    for (index, mask) in zip(masks.indices, kept.masks) {
      capture(masked: masks[index].resume(mask), isStderr: index == 1)
    }
    guard let deadline = kept.deadline?.instant else { return }
    timer.schedule(after: max(.zero, deadline - .now)) { [unowned self] in
      self.assumeIsolated { if $0.cause == nil { $0.timeOut() } else { $0.killAll() } }
    }
  }
}
