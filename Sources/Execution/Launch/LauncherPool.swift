import EventLoop

/// Keeps the launchers of finished jobs for a moment, so that a stream of short jobs does not start one each
/// (docs/internals/decisions/0011). Use it on the loop.
package final class LauncherPool: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// More launchers than this are not kept, because each holds three of the node's descriptors.
  package static let capacity = 64

  private let loop: EventLoop
  private let idleTime: Duration
  private let lifetime: Duration
  private let expiry: Timer
  /// The launchers that wait for a job, the latest at the end.
  private var idle: [LauncherProcess] = []
  /// How many of `idle`, from its start, end at the next `expiry` unless they get a job.
  private var unusedCount = 0
  /// How many jobs were handed to a launcher that had run another.
  package private(set) var reuses = 0
  /// Waits for the launchers that were ended.
  private var reaping: Task<Void, Never>?

  /// Creates an empty pool, which the caller must close.
  /// - Parameters:
  ///   - idleTime: the longest that a launcher waits for a job.
  ///   - lifetime: an older launcher is not kept, so that jobs soon inherit a changed limit or nice value of the node.
  init(idleTime: Duration = .milliseconds(500), lifetime: Duration = .seconds(5), on loop: EventLoop) {
    self.loop = loop
    self.idleTime = idleTime
    self.lifetime = lifetime
    expiry = Timer(on: loop)
  }

  /// Gives a job, whose order must have `allowsReuse` set, to an idle launcher or to a new one.
  /// - Throws: why no launcher could be started.
  package func start(_ job: LauncherProcess.Assignment, by launcher: Launcher) throws(UVError) -> LauncherProcess {
    if let process = idle.popLast() {
      unusedCount = min(unusedCount, idle.count)
      if (try? process.assign(job)) != nil {
        reuses += 1
        return process
      }
      end([process])
    }
    return try LauncherProcess(reusable: launcher, for: job, on: loop)
  }

  /// Takes back a launcher that has finished with its job, and keeps or ends it.
  package func release(_ process: LauncherProcess) {
    let isYoung = process.startTime.duration(to: .now) < lifetime
    guard process.isReusable, isYoung, idle.count < Self.capacity, !expiry.isClosed else { return end([process]) }
    idle.append(process)
    if expiry.remaining == nil { scheduleExpiry(of: 0) }
  }

  /// Ends the idle launchers and waits for them, leaving nothing pending on the loop.
  package func close() async {
    expiry.close()
    end(exchange(&idle, with: []))
    await reaping?.value
  }

  /// Ends, after half of `idleTime`, those of the first `count` idle launchers that get no job until then.
  private func scheduleExpiry(of count: Int) {
    unusedCount = count
    expiry.schedule(after: idleTime / 2) { [self] in
      end(Array(idle.prefix(unusedCount)))
      idle.removeFirst(unusedCount)
      if !idle.isEmpty { scheduleExpiry(of: idle.count) }
    }
  }

  private func end(_ processes: [LauncherProcess]) {
    guard !processes.isEmpty else { return }
    for process in processes { process.close() }
    reaping = Task(executorPreference: loop) { [earlier = reaping] in
      for process in processes { await process.reaped() }
      await earlier?.value
    }
  }
}
