import JSONRPC
import Testing

/// Text of others, as the built program prints it.
@Suite("Text of others, printed by the commands", .timeLimit(.minutes(5)))
struct PrintableOutputTests {
  private static let evil = "e\u{202E}v\u{2028}i\u{9B}l\u{200B}"

  @Test("is escaped in tables and messages, and to the byte where a script reads names")
  func names() async throws {
    let node = try await FakeNode { call throws(JSONRPCError) in
      switch call.method {
      case "list_runners": [.string(Self.evil)]
      case "get_all_runner_status": [["name": .string(Self.evil), "state": "running"]]
      case "start_all": [[.string(Self.evil), "No\nhero-supervisor: \u{1B}[2J"]]
      default: throw .notFound("runner", Self.evil)
      }
    }
    let environment = ["HERO_ENDPOINTS": node.endpoint]
    let escaped = #"e\u202ev\u2028i\u009bl\u200b"#
    let table = try await CommandLineTool.run("runner", "list", environment: environment)
    #expect(table.output.contains("\n\(escaped)  running\n"), "\(table)")
    let names = try await CommandLineTool.run("runner", "list", "--quiet", environment: environment)
    #expect(names.output == Self.evil + "\n")
    let json = try await CommandLineTool.run("runner", "list", "--quiet", "--json", environment: environment)
    #expect(json.output.contains(escaped))
    #expect(try JSON.parse(json.output) == [.string(Self.evil)])
    let all = try await CommandLineTool.run("runner", "start", "--all", environment: environment)
    #expect(all.error == "hero-supervisor: \(escaped): No\n  hero-supervisor: \\u001b[2J\n")
    let refused = try await CommandLineTool.run("runner", "stop", Self.evil, environment: environment)
    #expect(refused.error.contains(#"No runner "\#(escaped)""#) && !refused.error.contains("\u{202E}"), "\(refused)")
    await node.stop()
  }

  @Test("of a job stays as it is on standard output, and is escaped in the command's own error")
  func jobs() async throws {
    let raw = "\u{1B}]0;x\u{7}\u{202E}\n"
    let node = try await FakeNode { call throws(JSONRPCError) in
      if call.method == "job.status" { return ["status": "failed"] }
      if call.params["stream"] == "stderr" { return .emptyLog }
      if call.method == "job.logs" { return ["data": .string(raw), "offset": 9, "eof": true, "encoding": "utf-8"] }
      let isGood = call.params["job"]?["id"] == "good"
      return isGood ? ["success": .string(raw)] : ["error": .string("exit status 3: \(raw)second line")]
    }
    let environment = ["HERO_ENDPOINTS": node.endpoint]
    let good = try await CommandLineTool.run("job", "run", "-r", "r", "--id", "good", "x", environment: environment)
    #expect(good.output == raw && good.error == "")
    let logs = try await CommandLineTool.run("job", "logs", "j", "--stream", "stdout", environment: environment)
    #expect(logs.output == raw)
    for arguments in [["job", "run", "-r", "r", "--id", "bad", "x"], ["job", "result", "bad"]] {
      let tool = try CommandLineTool(arguments, environment: environment)
      try tool.start()
      let bad = await tool.outcome()
      #expect(
        bad.error == "hero-supervisor: job bad failed: exit status 3: \\u001b]0;x\\u0007\\u202e\n  second line\n",
        "\(bad)")
    }
    await node.stop()
  }
}
