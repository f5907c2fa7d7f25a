import Glibc

/// The guard: a second, tiny process of the same binary that outlives its node just long enough to kill its jobs.
///
/// It reads a pipe over which the node reports the launchers of its jobs, and kills all jobs when the pipe reaches EOF.
/// A child that the node is spawning holds a copy of the write end until it calls exec. EOF therefore means that the
/// node is gone and that no launcher is still about to start.
public enum GuardProcess {
  /// The command-line flag that runs the binary as the guard. It is followed by the instance ID, which identifies the
  /// node's data directory and marks the processes of its jobs (see `Orphans`).
  public static let argument = "--guard-process"

  /// Runs until standard input ends, then kills what the node left, and returns.
  ///
  /// The input is `GuardOrders`. Their deadlines apply even if the node is suspended by SIGSTOP.
  public static func run(instance: String) {
    let node = getppid()
    setsid()
    // Raise the priority so that jobs die promptly on an overloaded machine. This fails harmlessly unless root.
    setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, -20)
    for signal in [SIGINT, SIGTERM, SIGHUP, SIGPIPE] { Glibc.signal(signal, SIG_IGN) }
    var orders = GuardOrders()
    var line: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 4096)
    while true {
      if let deadline = orders.nextDeadline {
        // Pending input takes precedence over the deadline, which it may extend. The timeout of poll(2) does not count
        // the time that the machine sleeps, so keep it short to notice a deadline that passed during a sleep.
        let left = min(max(0, deadline - nowMilliseconds), 250)
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        if poll(&input, 1, Int32(left)) == 0 {
          guard nowMilliseconds >= deadline else { continue }
          if let end = orders.restartDeadline, end <= nowMilliseconds {
            if getppid() == node { kill(node, SIGKILL) }
            let line = "hero-supervisor: the restart in place did not finish in time; killed the node and its jobs\n"
            Orphans.kill(instance: instance, launchers: orders.launchers)
            _ = write(STDERR_FILENO, line, line.utf8.count)
            return
          }
          let expired = orders.expire(at: nowMilliseconds)
          // The node may have stalled between spawning a launcher and reporting it.
          let unreported = Set(ProcessTable.children(of: node)).subtracting(orders.launchers)
          if expired.isNode {
            Orphans.kill(
              instance: instance, launchers: orders.launchers.union(unreported).subtracting(orders.exempt),
              sparingOtherJobsOf: orders.exempt.isEmpty ? nil : node)
          } else {
            let starting = expired.launchers.contains(GuardOrders.unreported) ? unreported : []
            Orphans.kill(instance: instance, launchers: expired.launchers.union(starting), sparingOtherJobsOf: node)
          }
          continue
        }
      }
      let count = read(STDIN_FILENO, &chunk, chunk.count)
      if count < 0 && errno == EINTR { continue }
      if count <= 0 { break }
      for byte in chunk[..<count] {
        guard byte == UInt8(ascii: "\n") else {
          line.append(byte)
          continue
        }
        orders.read(line)
        line.removeAll(keepingCapacity: true)
      }
      if count < chunk.count { pauseReading(until: orders.nextDeadline) }
    }
    Orphans.kill(instance: instance, launchers: orders.launchers)
  }

  /// Lets reports gather for a moment, so that the guard is not woken twice for every job. Returns at once when the
  /// node ends, since poll(2) always reports a hang-up.
  private static func pauseReading(until deadline: Int64?) {
    var input = pollfd(fd: STDIN_FILENO, events: 0, revents: 0)
    poll(&input, 1, Int32(min(20, deadline.map { max(0, $0 - nowMilliseconds) } ?? .max)))
  }

  /// Milliseconds since boot, with the time that the machine slept (CLOCK_BOOTTIME, clock_gettime(2)).
  static var nowMilliseconds: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
  }

  /// Converts an instant to the clock of `nowMilliseconds`.
  package static func milliseconds(at instant: ContinuousClock.Instant) -> Int64 {
    nowMilliseconds + Int64((instant - .now) / .milliseconds(1))
  }
}
