import Foundation
import JSONRPC
import TestKit
import Testing

@testable import Commands

@Suite("Manual pages", .timeLimit(.minutes(5)))
struct ManualTests {
  @Test("there is one for each command, and no formatter complains of it")
  func pages() async throws {
    let directory = TemporaryDirectory()
    let made = try await CommandLineTool.run("manual", directory.path)
    #expect(made.status == 0 && made.error == "")
    let names = try FileManager.default.contentsOfDirectory(atPath: directory.path).sorted()
    #expect(names.contains("hero-supervisor.1") && names.contains("hero-supervisor-job.1") && names.count == 22)
    let files = names.map { "\(directory.path)/\($0)" }
    for (program, arguments) in [
      ("/usr/bin/mandoc", ["-Tlint", "-Wwarning"]), ("/usr/bin/groff", ["-man", "-ww", "-z", "-Tutf8"]),
    ] {
      guard access(program, X_OK) == 0 else {
        Issue.record("there is no \(program); make test-integration installs it")
        continue
      }
      let tool = try CommandLineTool(arguments + files, program: program)
      try tool.start()
      let outcome = await tool.outcome()
      #expect(outcome.status == 0 && outcome.output == "" && outcome.error == "", "\(program): \(outcome)")
    }
  }

  @Test("text stands there as it is written")
  func text() {
    #expect(ManualPage.escaped(".a --b 'c' \\n …") == "\\&.a \\-\\-b \\(aqc\\(aq \\en \\[u2026]")
  }
}
