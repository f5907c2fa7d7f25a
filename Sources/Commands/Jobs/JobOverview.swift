import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor job overview`
struct JobOverview: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "overview", abstract: "Show job totals, the oldest wait and recent failures.",
    discussion: """
      EXAMPLES
        hero-supervisor job overview
        hero-supervisor job overview --runner nightly --sample 1000
      """)

  @OptionGroup var client: ClientOptions
  @Option(name: .shortAndLong, help: "Only jobs of this runner.", completion: .runnerName) var runner: String?
  @Option(help: ArgumentHelp("How many of the newest failed jobs to group.", valueName: "jobs")) var sample = 100
  @OptionGroup var partial: PartialFlag

  func validate() throws {
    guard (1...1000).contains(sample) else { throw ValidationError("--sample must be 1 to 1000, got \(sample)") }
  }

  func run() async throws {
    var params: JSONObject = ["sample": .int(Int64(sample))]
    if let runner { params["runner"] = .string(runner) }
    let answer = try await NodeConnection.open(client).answer(to: "jobs.overview", .object(params))
    show(answer.result)
    try partial.check(answer)
  }

  private func show(_ result: JSON) {
    if client.json { return StandardStreams.out(json: result) }
    var text = JobCount.table(result)
    if let wait = result["oldest_wait"], wait != .null {
      text += "\noldest wait: \(ShortTime.seconds(wait["seconds"])) (runner \(wait[cell: "runner"].printable()))\n"
    }
    let rows = (result["failures"]?.elements ?? []).map {
      [$0[cell: "count"], ShortTime.since($0["last_at"]), $0[cell: "job_id"], $0[cell: "reason"]]
    }
    if !rows.isEmpty {
      text +=
        "\n" + Table(["FAILURES", "AGE", "LATEST", "REASON"], rightAligned: ["FAILURES", "AGE"], rows: rows).rendered
    }
    StandardStreams.out(table: text)
  }
}

/// `hero-supervisor job count`
struct JobCount: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "count", abstract: "Count jobs by state.",
    discussion: """
      EXAMPLES
        hero-supervisor job count --context import-3
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var filter: JobFilter
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let window = try filter.window()
    let query = filter.query(in: window)
    let node = try NodeConnection.open(client)
    let isSearch = filter.search != nil || filter.site != nil || window.ended != nil
    let (result, missing) = isSearch ? try await countByListing(query, on: node) : try await count(query, on: node)
    if client.json { StandardStreams.out(json: result) } else { StandardStreams.out(table: Self.table(result)) }
    await filter.noteOlderFailures(in: window, states: filter.statuses, on: node)
    try partial.check(missing)
  }

  private func count(_ query: JSONObject, on node: NodeConnection) async throws(CommandFailure) -> (
    JSON, MissingMembers
  ) {
    var params = query
    params["limit"] = 1_000_000
    let states = query["status"]?.strings
    if states != nil { params["status"] = Optional.none }
    let answer = try await node.answer(to: "jobs.count", .object(params))
    let (result, missing) = (answer.result, MissingMembers(answer))
    guard let states, var object = result.objectValue else { return (result, missing) }
    object["counts"] = Self.counts { states.contains($0) ? result["counts"]?[$0]?.intValue ?? 0 : 0 }
    object["capped"] = JSON(strings: (result["capped"]?.strings ?? []).filter(states.contains))
    return (.object(object), missing)
  }

  /// No store counts the matches of a search.
  private func countByListing(_ query: JSONObject, on node: NodeConnection) async throws(CommandFailure) -> (
    JSON, MissingMembers
  ) {
    var (params, found) = (query, JobQueryResults())
    params["fields"] = ["status"]
    try await found.fetch(params, from: node)
    let counts = Self.counts { state in Int64(found.jobs.count { $0[cell: "status"] == state }) }
    return (["counts": counts, "capped": []], found.missing)
  }

  private static func counts(_ number: (String) -> Int64) -> JSON {
    .object(JSONObject(members: JobStatus.allCases.map { (key: $0.rawValue, value: JSON.int(number($0.rawValue))) }))
  }

  /// Renders `counts`, with a plus after those that are capped.
  fileprivate static func table(_ result: JSON) -> String {
    let (states, capped) = (JobStatus.allCases.map(\.rawValue), result["capped"]?.elements ?? [])
    let row = states.map { "\(result["counts"]?[cell: $0] ?? "-")\(capped.contains(.string($0)) ? "+" : "")" }
    let header = states.map { $0.uppercased() }
    return Table(header, rightAligned: Set(header), rows: [row]).rendered
  }
}
