import Foundation
import JobFixtures
import Testing

@testable import Execution
@testable import JobModel
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct WorkspaceTests {
  @Test(
    "makes a directory and a payload's file for the job alone, and removes both",
    arguments: [nil, "text", "another job's"])
  func life(expected: String?) async throws {
    let scratch = ScratchDirectory()
    try await withContext { context, _ in
      let workspaces = try Workspaces(at: scratch.path, loop: context.loop, logger: context.logger)
      let configuration = ExecutorConfiguration(
        name: ExecutorName(trusted: "e"), command: ["cat", "{payload_file}"], payload: .file)
      let workspace = Workspace(in: workspaces, for: try ProcessExecutor(configuration, searchPath: "/bin"))
      _ = try await workspace.make(expecting: expected)
      #expect(FileManager.default.contents(atPath: "\(workspace.path).payload") == expected.map { Data($0.utf8) })
      let file = try #require(try await workspace.write(payload: "text"))
      #expect(FileManager.default.contents(atPath: file) == Data("text".utf8))
      var status = stat()
      #expect(stat(workspace.path, &status) == 0 && status.st_mode & 0o7777 == 0o700)
      #expect(stat(file, &status) == 0 && status.st_mode & 0o7777 == 0o600)
      await workspace.remove()
      #expect(access(file, F_OK) != 0 && access(workspace.path, F_OK) != 0)
    }
  }
}
