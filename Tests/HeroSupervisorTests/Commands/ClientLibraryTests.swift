import Testing

@Suite("Loading libpq", .timeLimit(.minutes(5)))
struct ClientLibraryTests {
  /// Runs a command with a configuration file on a machine whose libpq is damaged.
  private func run(_ words: String..., with configuration: String) async throws -> CommandLineTool.Outcome {
    let tool = try CommandLineTool(words + ["c.json"], environment: ["LD_LIBRARY_PATH": "."])
    tool.write("not a library", to: "libpq.so.5")
    tool.write(configuration, to: "c.json")
    try tool.start()
    return await tool.outcome()
  }

  @Test func `SQLite needs no libpq`() async throws {
    let outcome = try await run("config", "check", with: "{}")
    #expect(outcome.status == 0, "\(outcome)")
  }

  @Test func `PostgreSQL without libpq is refused with the setting and the package`() async throws {
    let configuration = #"{"store": {"postgres": {"url": "host=db"}}}"#
    // The file may be meant for another machine.
    #expect(try await run("config", "check", with: configuration).status == 0)
    let outcome = try await run("node", "--config", with: configuration)
    #expect(outcome.status == 2, "\(outcome)")
    #expect(outcome.error.contains("store.postgres.url") && outcome.error.contains("libpq5"), "\(outcome)")
  }
}
