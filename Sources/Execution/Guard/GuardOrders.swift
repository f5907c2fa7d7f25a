/// What a node has told its guard process. Times are `GuardProcess.nowMilliseconds`.
///
/// | Line | Meaning |
/// | --- | --- |
/// | `+PID`, `-PID` | A launcher has a job, or no longer has one. |
/// | `*PID` | Like `+PID`, but exempt from the deadline of all jobs. |
/// | `=TIME`, `=` | Sets or clears the deadline of all jobs. |
/// | `!TIME`, `!` | Sets or clears the deadline of a restart in place, at which the node itself is killed. |
/// | `@PID TIME`, `@PID` | Sets or clears the deadline of one launcher's job. |
struct GuardOrders {
  /// Stands for a launcher that is being started, since the node may stall before it can report the PID.
  static let unreported: Int32 = 0

  private(set) var launchers: Set<Int32> = []
  private(set) var exempt: Set<Int32> = []
  private(set) var restartDeadline: Int64?
  private var nodeDeadline: Int64?
  private var jobDeadlines: [Int32: Int64] = [:]

  var nextDeadline: Int64? { [restartDeadline, nodeDeadline, jobDeadlines.values.min()].compactMap { $0 }.min() }

  mutating func read(_ line: [UInt8]) {
    let words = line.dropFirst().split(separator: UInt8(ascii: " "))
    let numbers = words.compactMap { Int64(String(decoding: $0, as: UTF8.self)) }
    if line.first == UInt8(ascii: "=") {
      nodeDeadline = numbers.first
    } else if line.first == UInt8(ascii: "!") {
      restartDeadline = numbers.first
    } else if let pid = numbers.first.flatMap({ Int32(exactly: $0) }) {
      jobDeadlines[pid] = line.first == UInt8(ascii: "@") ? numbers.dropFirst().first : nil
      if line.first == UInt8(ascii: "+"), pid > 1 { launchers.insert(pid) }
      if line.first == UInt8(ascii: "*"), pid > 1 {
        launchers.insert(pid)
        exempt.insert(pid)
      }
      if line.first == UInt8(ascii: "-") {
        launchers.remove(pid)
        exempt.remove(pid)
      }
    }
  }

  /// Removes the deadlines that have passed, and returns whose they were.
  mutating func expire(at now: Int64) -> (isNode: Bool, launchers: Set<Int32>) {
    let isNode = nodeDeadline.map { $0 <= now } ?? false
    if isNode { nodeDeadline = nil }
    let expired = Set(jobDeadlines.filter { $0.value <= now }.keys)
    for pid in expired { jobDeadlines[pid] = nil }
    return (isNode, expired)
  }
}
