import Testing

@Suite("Loading libpq", .timeLimit(.minutes(5)))
struct ClientLibraryTests {
  /// Checks a configuration on a machine whose libpq is damaged.
  private func check(_ configuration: String) async throws -> CommandLineTool.Outcome {
    let tool = try CommandLineTool(["config", "check", "c.json"], environment: ["LD_LIBRARY_PATH": "."])
    tool.write("not a library", to: "libpq.so.5")
    tool.write(configuration, to: "c.json")
    try tool.start()
    return await tool.outcome()
  }

  @Test func `SQLite needs no libpq`() async throws {
    let outcome = try await check("{}")
    #expect(outcome.status == 0, "\(outcome)")
  }

  @Test func `PostgreSQL without libpq is refused with the setting and the package`() async throws {
    let outcome = try await check(#"{"store": {"postgres": {"url": "host=db"}}}"#)
    #expect(outcome.status == 2, "\(outcome)")
    #expect(outcome.error.contains("store.postgres.url") && outcome.error.contains("libpq5"), "\(outcome)")
  }
}
