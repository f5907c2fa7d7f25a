import EventLoop
import Testing

@testable import Execution

struct LaunchReportTests {
  private func report(_ words: UInt64...) -> LaunchReport {
    LaunchReport(words.withUnsafeBytes { Array($0) }, command: "cat")
  }

  @Test func `a failed step takes precedence over an exit, and a blank or short report is missing`() {
    #expect(report(7, 2, 1, 0, 0) == .failed(UVError(errno: 2, operation: "run cat")))
    #expect(report(0, 0, 1, 0x300, 1) == .ended(ExitStatus(waitStatus: 0x300), hasSurvivors: true))
    #expect(report(0, 0, 0, 0, 0) == .missing)
    #expect(report(7, 2) == .missing)
  }
}
