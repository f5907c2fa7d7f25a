import ArgumentParser
import JSONRPC
import NodeSettings
import SupervisorClient
import Terminal

/// `hero-supervisor health`: a probe for containers that have no HTTP client.
struct HealthCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "health", abstract: "Check that a node is alive or ready.",
    discussion: """
      Calls /health or /ready, which need no API key. Exits with 1 if the check fails,
      also if the node is unreachable, as a container's health check must.

      EXAMPLES
        hero-supervisor health
        hero-supervisor health --ready --endpoint 10.0.0.1:8082
      """)

  @Flag(help: "Also require that the node accepts jobs.") var ready = false
  @OptionGroup var client: ClientOptions

  private static let timeout = Duration.seconds(5)

  func run() async throws {
    let node = try NodeConnection.open(client, reportsOutages: true)
    let (isHealthy, message) = await probe(node)
    if client.json { StandardStreams.out(json: ["ok": .bool(isHealthy), "message": .string(message)]) }
    guard isHealthy else { throw CommandFailure.failed(message.printable()) }
    if !client.json { StandardStreams.out("\(message.printable())\n") }
  }

  private func probe(_ node: NodeConnection) async -> (isHealthy: Bool, message: String) {
    let path = ready ? "/ready" : "/health"
    do throws(ClientError) {
      let (status, body) = try await node.client.get(path, timeout: Self.timeout)
      let text = String(decoding: body, as: UTF8.self).split(whereSeparator: \.isNewline).joined(separator: " ")
      return status == 200 ? (true, text) : (false, "\(path) returned HTTP \(status): \(text)")
    } catch {
      let starting = CommandFailure.startupStatus(at: client.endpoints(processEnvironment())).map { "; \($0)" }
      return (false, node.failure(error, calling: path).message + (starting ?? ""))
    }
  }
}
