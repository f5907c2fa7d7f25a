import ArgumentParser
import JSONRPC
import Terminal

struct ServiceSignalCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "signal", abstract: "Send a signal to the main process of each copy.",
    discussion: """
      Fails if a copy does not get it. A shell script must start its program with
      `exec`, since the signal would otherwise end the shell.

      EXAMPLES
        hero-supervisor service signal web HUP
        hero-supervisor service signal web USR1 --node n2
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @Argument(help: "HUP, INT, QUIT, TERM, USR1, USR2, WINCH, TTIN, TTOU or KILL.") var signal: String
  @Option(help: ArgumentHelp("Only this node's copies. Repeatable.", valueName: "name"), completion: .nodeName)
  var node: [String] = []
  @Option(help: ArgumentHelp("Only the copies with this HERO_REPLICA.", valueName: "number")) var replica: Int?
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    var params: JSONObject = ["name": .string(name), "signal": .string(signal)]
    if !node.isEmpty { params["nodes"] = JSON(strings: node) }
    if let replica { params["replica"] = .int(Int64(replica)) }
    let answer = try await NodeConnection.open(client).answer(to: "service.signal", .object(params))
    func place(_ copy: JSON) -> String { copy[cell: "node"] + (copy["replica"].map { "/\($0.cell)" } ?? "") }
    let result = answer.result
    let lines = (result["signalled"]?.elements ?? []).map {
      "sent \(result[cell: "signal"]) to \(place($0)) (PID \($0[cell: "pid"]))\n"
    }
    StandardStreams.out(client.json ? result.pretty() : lines.joined())
    let failures = (result["failed"]?.elements ?? []).map { "\(place($0)): \($0[cell: "reason"])" }
    if !failures.isEmpty { throw CommandFailure.failed("not all copies got the signal", hints: failures) }
    try partial.check(MissingMembers(answer), one: "copies there got no signal", several: "copies there got no signal")
  }
}
