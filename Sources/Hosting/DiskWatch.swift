import EventLoop
import Glibc

/// Finds out whether this node's disks take writes. Only a write shows that one hangs.
actor DiskWatch {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let starts: StartHealth
  private var directories: [String]
  private var spaceFault: String?
  private var writeFault: String?
  /// The probe in flight. Its time is counted by `tick`, so that a pause of this process does not count.
  private var probe: (directory: String, seconds: Double)?
  private var lastTick = ContinuousClock.now

  private static let secondsBetweenWrites = 10
  /// A disk that is only busy may take many seconds for a sync.
  private static let secondsUntilHung = 30

  init(_ starts: StartHealth, on loop: EventLoop) {
    (self.starts, self.loop, directories) = (starts, loop, [starts.workDirectory])
  }

  func add(_ directory: String) { directories.append(directory) }

  /// Why the disk counts as hung; `nil` if it does not.
  var hang: String? {
    guard let probe, Int(probe.seconds) >= Self.secondsUntilHung else { return nil }
    return "the disk of \(probe.directory) has not completed a write for \(Self.secondsUntilHung) s"
  }

  var fault: String? { hang ?? spaceFault ?? writeFault }

  /// Call it every second.
  func tick() {
    let elapsed = exchange(&lastTick, with: .now).duration(to: .now)
    probe?.seconds += min(elapsed / .seconds(1), 5)
  }

  /// Measures the free space now, unless the disk is slow to respond.
  func refresh() async { if probe?.seconds ?? 0 < 2 { spaceFault = await starts.diskFault() } }

  /// Runs one probe at a time, until it is cancelled.
  func run() async {
    var lastWrite = ContinuousClock.now
    await loop.repeating(every: .seconds(1)) {
      probe = (directories[0], 0)
      await refresh()
      if lastWrite.duration(to: .now) >= .seconds(Self.secondsBetweenWrites) || writeFault != nil {
        lastWrite = .now
        writeFault = await writeEverywhere()
      }
      probe = nil
    }
  }

  private func writeEverywhere() async -> String? {
    for directory in directories {
      probe = (directory, 0)
      let code = try? await loop.onOwnThread(named: "hero-disk", { Self.touch(directory) }, late: { _ in })
      // Starts and the store report the other errors, which need not concern the disk.
      if code == EIO { return "cannot \(UVError(errno: EIO, operation: "write to \(directory)"))" }
    }
    return nil
  }

  /// Writes a directory's times to the disk, which needs no space and leaves no file. Returns an errno(3), or 0.
  private static func touch(_ directory: String) -> Int32 {
    let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { return errno }
    defer { close(descriptor) }
    return futimens(descriptor, nil) == 0 && fsync(descriptor) == 0 ? 0 : errno
  }
}
