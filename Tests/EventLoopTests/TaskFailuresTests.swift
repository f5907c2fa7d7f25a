import EventLoop
import Testing

struct TaskFailuresTests {
  /// A mark stands for 50 s: a failure, a retry, a success or an outage.
  @Test(arguments: [
    ("f.......s", "......!!."), ("fffsffffff", ".........."), ("rrrrrrr...", "......!!.."),
    ("rr..rrrrrr", ".........."), ("fffoffffff", ".........."), ("fffffffoo", "......!!!"),
  ])
  func `a task is reported once it has failed for five minutes`(history: String, expected: String) {
    let (failures, start) = (TaskFailures(), ContinuousClock.now)
    let shown = history.enumerated().map { step, mark in
      let now = start + .seconds(50 * step)
      switch mark {
      case "f": failures.noteFailure(to: "work", "why", at: now)
      case "r": failures.noteRetry(to: "work", "why", at: now)
      case "s": failures.noteSuccess(to: "work")
      case "o": failures.excuseRecent(at: now)
      default: break
      }
      return failures.lasting(at: now).isEmpty ? "." : "!"
    }
    #expect(shown.joined() == expected)
  }
}
