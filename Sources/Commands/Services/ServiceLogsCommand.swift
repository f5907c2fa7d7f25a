import ArgumentParser
import JSONRPC
import Terminal

struct ServiceLogsCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "logs", abstract: "Print the output of a service's copies.",
    discussion: """
      Each line begins with its time, node and replica. Starts and exits are in
      brackets. With --json, each line is an object.

      EXAMPLES
        hero-supervisor service logs web --follow
        hero-supervisor service logs web --since 9h --until 8h
        hero-supervisor service logs web --all | grep Traceback
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @Flag(name: .shortAndLong, help: "Keep printing new lines.") var follow = false
  @Option(
    help: ArgumentHelp(
      "Begin with this many of the last lines. (default: 100, or all of a period)", valueName: "lines"))
  var tail: Int?
  @Option(help: ArgumentHelp("Only lines from then on, such as 12h or 2027-01-05T02:00Z.", valueName: "time"))
  var since: String?
  @Option(help: ArgumentHelp("Only lines before then.", valueName: "time")) var until: String?
  @Flag(help: "Print all stored lines.") var all = false
  @Option(help: "Only the copies on this node.", completion: .nodeName) var node: String?
  @Option(help: "Only the copies with this HERO_REPLICA.") var replica: Int?
  @OptionGroup var partial: PartialFlag

  /// Times as the API writes them, which sort as text.
  private struct Period {
    let since, until: String?

    func contains(_ line: JSON) -> Bool {
      since.map { $0 <= line[cell: "time"] } != false && until.map { line[cell: "time"] < $0 } != false
    }
  }

  private var isWhole: Bool { all || since != nil || until != nil }

  func validate() throws {
    if all, tail != nil { throw ValidationError("--all cannot be combined with --tail") }
    if follow, until != nil { throw ValidationError("--until cannot be combined with --follow") }
  }

  func run() async throws {
    let period = Period(
      since: try FlagValue.pastTime("--since", since).map { "\($0)" },
      until: try FlagValue.pastTime("--until", until).map { "\($0)" })
    if let start = period.since, let end = period.until, end <= start {
      throw CommandFailure.usage("--since (\(start)) must be earlier than --until (\(end))")
    }
    var limit = tail ?? (isWhole ? nil : 100)
    var params: JSONObject = ["name": .string(name), "tail": .int(Int64(limit ?? 0))]
    if let node { params["node"] = .string(node) }
    if let replica { params["replica"] = .int(Int64(replica)) }
    let connection = try NodeConnection.open(client)
    var page = try await connection.call("service.logs", .object(params))
    // A node that a later response names for the first time begins with its last lines.
    params["tail"] = .int(Int64(limit ?? 10_000))
    var earlier = JSON.null
    while true {
      ServiceLogReader.warnOfGaps(in: page, after: earlier)
      var reader = ServiceLogReader(
        page, params, isWhole: isWhole && earlier == JSON.null, since: period.since, on: connection)
      try await print(&reader, in: period, last: limit)
      guard follow else {
        if page["unreachable"]?.elements.isEmpty != false || partial.allowPartial { return }
        throw CommandFailure.failed("the log is incomplete", hints: ["--allow-partial accepts an incomplete result"])
      }
      if page["cursor"] == earlier["cursor"] { try await Task.sleep(for: .milliseconds(250)) }
      (params["cursor"], earlier, limit) = (reader.cursor, page, nil)
      page = try await connection.poll("service.logs", .object(params))
    }
  }

  private func print(_ reader: inout ServiceLogReader, in period: Period, last limit: Int?) async throws {
    var kept: [JSON] = []
    while let lines = try await reader.next()?.filter(period.contains) {
      if let limit { kept = (kept + lines).suffix(limit) } else { print(lines) }
    }
    print(kept)
  }

  private func print(_ lines: [JSON]) {
    StandardStreams.out(lines.map { client.json ? "\($0.text)\n" : Self.text(of: $0) }.joined())
  }

  private static func text(of line: JSON) -> String {
    let text = line[cell: "stream"] == "event" ? "[\(line[cell: "text"])]" : line[cell: "text"]
    return "\(line[cell: "time"]) \(line[cell: "node"])/\(line[cell: "replica"]) \(text)\n"
  }
}
