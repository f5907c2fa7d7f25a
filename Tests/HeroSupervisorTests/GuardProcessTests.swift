import EventLoop
import Glibc
import TestKit
import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5)))
struct GuardProcessTests {
  enum Trigger: CaseIterable { case endOfInput, deadline }

  @Test(arguments: Trigger.allCases)
  func `kills the processes of its own instance, and no others`(by trigger: Trigger) async throws {
    try await withLoop { loop in
      let instance = "test-\(UInt64.random(in: 0 ... .max))"
      func sleeper(of instance: String) throws -> ChildProcess {
        try .spawn(
          .init(executable: "/bin/sleep", arguments: ["600"], environment: ["HERO_INSTANCE=\(instance)"]), on: loop)
      }
      let (own, foreign) = (try sleeper(of: instance), try sleeper(of: "\(instance)0"))
      let guardian = try ChildProcess.spawn(
        .init(executable: CommandLineTool.path, arguments: [GuardProcess.argument, instance], stdin: .pipe), on: loop)
      // A reused process ID: the node reported it as a launcher, but it is none any more.
      guardian.stdin?.write(Array("+\(foreign.pid)\n".utf8))
      switch trigger {
      case .endOfInput: guardian.stdin?.close()
      // The second deadline replaces the first, which is an hour away.
      case .deadline: guardian.stdin?.write(Array("=\(GuardProcess.nowMilliseconds + 3_600_000)\n=1\n".utf8))
      }
      #expect(await own.exit().signal == SIGKILL)
      guardian.stdin?.close()
      #expect(await guardian.exit() == ExitStatus(code: 0, signal: 0))
      foreign.kill(SIGTERM)
      #expect(await foreign.exit().signal == SIGTERM)
      for child in [own, foreign, guardian] { child.close() }
    }
  }
}
