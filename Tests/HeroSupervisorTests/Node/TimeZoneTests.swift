import EventLoop
import Glibc
import TestKit
import Testing

@Suite("A machine without a tz database", .timeLimit(.minutes(5)), .enabled(if: geteuid() == 0, "needs root"))
struct TimeZoneTests {
  @Test func `logs the schedule that cannot fire, and still takes schedules in UTC`() async throws {
    let directory = TemporaryDirectory()
    try await withLoop { [data = "\(directory.path)/data"] loop in
      func run(_ words: String...) async throws -> Int32 {
        let tool = try CommandLineTool(words, environment: ["HERO_DATA_DIR": data])
        try tool.start()
        return await tool.outcome().status
      }
      func create(_ name: String, in zone: String) async throws -> Int32 {
        try await run("schedule", "create", name, "--cron", "@yearly", "--time-zone", zone, "--runner", "r", "true")
      }
      let first = try NodeProcess(directory: data, arguments: [], on: loop)
      #expect(await first.ready() != nil)
      #expect(try await run("runner", "register", "r") == 0)
      #expect(try await create("local", in: "Europe/Berlin") == 0)
      kill(first.pid, SIGTERM)
      _ = await first.exit()

      let hiding = [
        "unshare", "--mount", "sh", "-c", "mount -t tmpfs none \"$0\" && exec \"$@\"", "/usr/share/zoneinfo",
      ]
      let second = try NodeProcess(directory: data, arguments: [], wrapper: hiding, on: loop)
      #expect(await second.ready() != nil)
      #expect(try await create("universal", in: "UTC") == 0)
      kill(second.pid, SIGTERM)
      _ = await second.exit()
      let lines = second.log.split(separator: "\n").filter { $0.contains("a schedule cannot fire") }
      #expect(!lines.isEmpty && lines.allSatisfy { $0.contains("time_zone=Europe/Berlin") }, "\(second.log)")
    }
    withExtendedLifetime(directory) {}
  }
}
