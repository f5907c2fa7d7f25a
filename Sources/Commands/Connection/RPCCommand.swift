import ArgumentParser
import Glibc
import JSONRPC
import NodeSettings
import SupervisorClient
import Terminal

/// `hero-supervisor rpc`: any method, for what the other commands do not cover.
struct RPCCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rpc", abstract: "Call any method of the API.",
    discussion: """
      Prints the result as JSON. An API error goes to standard error with its code
      and data, and the exit status is 4.

      EXAMPLES
        hero-supervisor rpc rpc.discover
        hero-supervisor rpc job.status '["job-1"]'
        hero-supervisor rpc jobs.query '{"status": "failed", "limit": 10}' | jq .jobs
        echo '{"actor_id": "default"}' | hero-supervisor rpc start_runner -
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The method, such as job.status.") var method: String
  @Argument(help: "The parameters, a JSON array or object; - reads them from standard input.") var params: String = "[]"
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let (node, params) = (try NodeConnection.open(client, waitsForRateLimit: false), try parsedParams())
    let answer: SupervisorClient.Answer
    do throws(ClientError) { answer = try await node.client.answer(to: method, params) } catch {
      var failure = node.failure(error, calling: method)
      // The user of this command works with the API's fields, not with flags.
      if case .rpc(let code, let message, let data) = error {
        if code == ErrorCode.unauthorized, !failure.message.hasPrefix(message) { failure.hints = [failure.message] }
        failure.message = "\(message) (\(code))"
        failure.hints = (data?.objectValue?.members ?? []).map { "\($0.key): \($0.value.cell)" } + failure.hints
      }
      throw failure
    }
    StandardStreams.out(json: answer.result)
    // A submission is whole without those members, and a failure would make a script repeat it.
    let isSubmission = MethodSets.checkingIDs.contains(method) || method == "template.run"
    if isSubmission { MissingMembers(answer).warnOfUncheckedIDs() } else { try partial.check(answer) }
  }

  private func parsedParams() throws(CommandFailure) -> JSON {
    var bytes = Array(params.utf8)
    if params == "-" {
      do throws(FileBytes.Failure) {
        bytes = try FileBytes.readAll(STDIN_FILENO, named: "standard input")
      } catch {
        throw .failed("cannot read standard input: \(error.reason)")
      }
    }
    let json: JSON
    do throws(JSONParseError) { json = try JSON.parse(bytes) } catch {
      throw .usage(
        "the params are not JSON: \(error)", hints: ["write them like '[\"job-1\"]' or '{\"job_id\": \"job-1\"}'"])
    }
    switch json {
    case .array, .object: return json
    default: throw .usage("the params must be a JSON array or object")
    }
  }
}
