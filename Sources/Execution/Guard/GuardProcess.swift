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
  /// Input lines: `+PID` (a launcher has a job), `-PID` (no longer), `=MILLISECONDS` (sets or replaces a deadline,
  /// by `nowMilliseconds`, at which all jobs are killed even if the node is suspended by SIGSTOP), and `=` (clears it).
  public static func run(instance: String) {
    let node = getppid()
    setsid()
    // Raise the priority so that jobs die promptly on an overloaded machine. This fails harmlessly unless root.
    setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, -20)
    for signal in [SIGINT, SIGTERM, SIGHUP, SIGPIPE] { Glibc.signal(signal, SIG_IGN) }
    var launchers: Set<Int32> = []
    var line: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 4096)
    var killDeadline: Int64?
    while true {
      if let deadline = killDeadline {
        // Pending input takes precedence over the deadline, which it may extend. The timeout of poll(2) does not count
        // the time that the machine sleeps, so keep it short to notice a deadline that passed during a sleep.
        let left = min(max(0, deadline - nowMilliseconds), 250)
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        if poll(&input, 1, Int32(left)) == 0 {
          guard nowMilliseconds >= deadline else { continue }
          // Include all children of the node: it may have stalled between spawning a launcher and reporting it.
          Orphans.kill(instance: instance, launchers: launchers.union(ProcessTable.children(of: node)))
          killDeadline = nil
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
        if line.first == UInt8(ascii: "=") {
          killDeadline = Int64(String(decoding: line.dropFirst(), as: UTF8.self))
        } else if let pid = Int32(String(decoding: line.dropFirst(), as: UTF8.self)), pid > 1 {
          if line.first == UInt8(ascii: "+") { launchers.insert(pid) } else { launchers.remove(pid) }
        }
        line.removeAll(keepingCapacity: true)
      }
      if count < chunk.count { pauseReading(until: killDeadline) }
    }
    Orphans.kill(instance: instance, launchers: launchers)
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
