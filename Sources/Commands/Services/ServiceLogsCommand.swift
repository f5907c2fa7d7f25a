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
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @Flag(name: .shortAndLong, help: "Keep printing new lines.") var follow = false
  @Option(help: ArgumentHelp("Begin with this many of the last lines.", valueName: "lines")) var tail: Int = 100
  @Option(help: "Only the copies on this node.", completion: .nodeName) var node: String?
  @Option(help: "Only the copies with this HERO_REPLICA.") var replica: Int?

  func run() async throws {
    var params: JSONObject = ["name": .string(name), "tail": .int(Int64(tail))]
    if let node { params["node"] = .string(node) }
    if let replica { params["replica"] = .int(Int64(replica)) }
    let connection = try NodeConnection.open(client)
    var page = try await connection.call("service.logs", .object(params))
    var earlier = JSON.null
    while true {
      warnOfGaps(in: page, after: earlier)
      var lines = page["lines"]?.elements ?? []
      var cursor = page["cursor"]?.objectValue ?? JSONObject()
      for (node, start) in page["truncated"]?.objectValue?.members ?? [] {
        let whole = try await read(node, from: start, toEndOf: page, params, connection)
        lines = Self.merge(lines.filter { $0[cell: "node"] != node }, whole.lines)
        cursor[node] = whole.next
      }
      if earlier == JSON.null { lines = Array(lines.suffix(tail)) }
      StandardStreams.out(lines.map { client.json ? "\($0.text)\n" : Self.text(of: $0) }.joined())
      guard follow else { return }
      if page["cursor"] == earlier["cursor"] { try await Task.sleep(for: .milliseconds(250)) }
      params["cursor"] = .object(cursor)
      earlier = page
      page = try await connection.poll("service.logs", .object(params))
    }
  }

  /// Reads a node's tail that did not fit in one response.
  private func read(
    _ node: String, from start: JSON, toEndOf first: JSON, _ filter: JSONObject, _ connection: NodeConnection
  ) async throws -> (lines: [JSON], next: JSON) {
    var (params, position) = (filter, start)
    var lines: [JSON] = []
    let end = first["cursor"]?[node]?.intValue ?? 0
    params["node"] = .string(node)
    while let offset = position.intValue, offset < end {
      params["cursor"] = .object([node: position])
      let page = try await connection.poll("service.logs", .object(params))
      warnOfGaps(in: page, after: first)
      lines += page["lines"]?.elements ?? []
      guard let next = page["cursor"]?[node], next != position else { break }
      position = next
    }
    return (lines, position)
  }

  /// Merges by time. Each list keeps its order, even if a clock was set back.
  private static func merge(_ lines: [JSON], _ others: [JSON]) -> [JSON] {
    var rest = others[...]
    var merged: [JSON] = []
    for line in lines {
      while let other = rest.first, other[cell: "time"] < line[cell: "time"] { merged.append(rest.removeFirst()) }
      merged.append(line)
    }
    return merged + rest
  }

  private static func text(of line: JSON) -> String {
    let text = line[cell: "stream"] == "event" ? "[\(line[cell: "text"])]" : line[cell: "text"]
    return "\(line[cell: "time"]) \(line[cell: "node"])/\(line[cell: "replica"]) \(text)\n"
  }

  private func warnOfGaps(in page: JSON, after earlier: JSON) {
    let known = earlier["unreachable"]?.elements ?? []
    for member in page["unreachable"]?.elements ?? [] where !known.contains(member) {
      StandardStreams.error("warning: node \(member.cell) is unreachable, so its lines are missing\n")
    }
    if let skipped = page["skipped_bytes"]?.intValue, skipped > 0 {
      StandardStreams.error("warning: \(skipped) bytes were rotated away before they were read\n")
    }
    if let dropped = page["dropped_bytes"]?.intValue, dropped > (earlier["dropped_bytes"]?.intValue ?? 0) {
      StandardStreams.error("warning: \(dropped) bytes of output could not be written so far\n")
    }
  }
}
