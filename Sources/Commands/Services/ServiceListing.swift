import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

struct ServiceListCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List the services.",
    discussion: """
      EXAMPLES
        hero-supervisor service list
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions
  @Option(name: .shortAndLong, help: "Only this runner's services.", completion: .runnerName) var runner: String?
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    var params = JSONObject()
    if let runner { params["runner"] = .string(runner) }
    let answer = try await NodeConnection.open(client).answer(to: "service.list", .object(params))
    show(answer.result)
    try partial.check(answer)
  }

  private func show(_ services: JSON) {
    if lists.print(services, client) { return }
    let rows = services.elements.map { service -> [String] in
      let copies = service["copies"]?.elements ?? []
      let healthy = copies.count { $0[cell: "state"] == "healthy" }
      let restarts: Int64 = copies.compactMap { $0["restarts"]?.intValue }.reduce(0, +)
      return service.cells("name", "runner", "nodes", "state") + [
        "\(healthy)/\(service[cell: "desired"])", "\(restarts)",
      ]
    }
    let header = ["SERVICE", "RUNNER", "NODES", "STATE", "HEALTHY", "RESTARTS"]
    StandardStreams.out(table: Table(header, rightAligned: ["HEALTHY", "RESTARTS"], rows: rows).rendered)
  }
}

struct ServiceShowCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a service and its copies.",
    discussion: """
      EXAMPLES
        hero-supervisor service show web
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let answer = try await NodeConnection.open(client).answer(to: "service.get", ["name": .string(name)])
    show(answer.result)
    try partial.check(answer)
  }

  private func show(_ service: JSON) {
    if client.json { return StandardStreams.out(json: service) }
    ServiceProgress.printWarnings(of: service)
    for field in ["name", "state", "reason", "stopped_by", "revision", "release"] + Service.fields {
      guard let value = service[field], value != .null, value.objectValue?.isEmpty != true else { continue }
      let padding = String(repeating: " ", count: max(1, 13 - field.count))
      let text = field == "resources" ? ResourceFlags.text(value) : value.cell
      StandardStreams.out("\(field)\(padding)\(text.printableBelow)\n")
    }
    let copies = service["copies"]?.elements ?? []
    if copies.isEmpty { return }
    let rows = copies.map { entry -> [String] in
      let memory = entry["memory_bytes"]?.doubleValue.map { "\(($0 * 10 / 1_048_576).rounded() / 10) MiB" }
      let usage: [String] = [
        ShortTime.seconds(entry["uptime_seconds"]), entry[cell: "restarts"], memory ?? "-",
        entry["pid"]?.intValue.map { "\($0)" } ?? "-",
      ]
      return entry.cells("node", "replica", "state", "revision") + usage
    }
    let header = ["NODE", "REPLICA", "STATE", "REVISION", "UPTIME", "RESTARTS", "MEMORY", "PID"]
    StandardStreams.out("\n")
    StandardStreams.out(table: Table(header, rightAligned: Set(header.suffix(5)), rows: rows).rendered)
    for entry in copies {
      guard let text = entry["last_error"]?.stringValue else { continue }
      let hasRun = entry["restarts"]?.intValue != 0 || entry[cell: "state"] != "starting"
      StandardStreams.out(
        "\n\(hasRun ? "last exit of" : "copy") \(entry[cell: "node"])/\(entry[cell: "replica"]): \(text.printableBelow)\n"
      )
    }
  }
}
