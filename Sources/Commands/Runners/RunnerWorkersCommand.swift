import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner workers`
struct RunnerWorkersCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "workers", abstract: "List the remote workers and their running jobs.",
    discussion: """
      CONTACT is the time since the worker's last call. A worker that is gone stays
      listed for ten minutes. -o wide adds the ids of the running jobs.

      EXAMPLES
        hero-supervisor runner workers
        hero-supervisor runner workers gpu -o wide
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner. (default: all)", completion: .runnerName) var name: String?
  @OptionGroup var lists: ListOptions
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    var params = JSONObject()
    if let name { params["runner"] = .string(name) }
    let answer = try await NodeConnection.open(client).answer(to: "worker.list", .object(params))
    show(answer.result["workers"]?.elements ?? [])
    try partial.check(answer)
  }

  private func show(_ workers: [JSON]) {
    if lists.print(.array(workers), client) { return }
    func names(_ list: JSON?) -> String { list?.elements.map(\.cell).joined(separator: ",") ?? "-" }
    let rows = workers.map { worker -> [String] in
      var row = worker.cells("name", "runner", "state")
      row.append(worker["executors"] == JSON.null ? "any" : names(worker["executors"]))
      row += ["\(worker["running"]?.elements.count ?? 0)", ShortTime.seconds(worker["last_contact_seconds"])]
      return lists.isWide ? row + [names(worker["running"])] : row
    }
    let header = ["WORKER", "RUNNER", "STATE", "EXECUTORS", "RUNNING", "CONTACT"] + (lists.isWide ? ["JOBS"] : [])
    StandardStreams.out(table: Table(header, rightAligned: ["RUNNING", "CONTACT"], rows: rows).rendered)
  }
}
