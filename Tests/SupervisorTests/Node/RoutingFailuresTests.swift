import Testing

@testable import Jobs

struct RoutingFailuresTests {
  /// A mark stands for 10 s. Calls are lost (L), refused by the owner (R) or over a limit (O). Probes fail (x) or pass (p).
  @Test(arguments: [
    ("Lxxxxxxp", "......!."), ("LpLpLpLp", "........"), ("L.......", "........"), ("OOOOOOOO", "........"),
    ("xxxxxxxx", "........"), ("RpRpRpRpp", "......!!."), ("RppRppRpp", "........."),
  ])
  func `a runner is unavailable after a minute, until its owner responds`(history: String, expected: String) {
    let (name, start) = (RunnerName(trusted: "r"), ContinuousClock.now)
    let lost = SupervisorError.callLost(NodeName(trusted: "n"), "timed out")
    var failures = RoutingFailures()
    let shown = history.enumerated().map { step, mark in
      let now = start + .seconds(10 * step)
      switch mark {
      case "L": failures.noteCall(to: name, failedWith: lost, at: now)
      case "R": failures.noteCall(to: name, failedWith: .runnerNotFound(name), at: now)
      case "O": failures.noteCall(to: name, failedWith: .store(.unavailable("too many jobs")), at: now)
      case "x", "p": failures.noteProbe(of: name, error: mark == "x" ? lost : nil, at: now)
      default: break
      }
      return failures.lasting.isEmpty ? "." : "!"
    }
    #expect(shown.joined() == expected)
  }
}
