import ArgumentParser
import ExactText
import Glibc
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import Terminal

/// `hero-supervisor secret …`: encrypted values for the jobs of a runner.
struct SecretCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "secret", abstract: "Set, list and delete secrets for jobs.",
    discussion: """
      A secret belongs to a runner, whose jobs get it with --secret-env VAR=NAME. It
      is stored encrypted, and masked in their output. These commands require an
      admin key.

      EXAMPLES
        hero-supervisor secret set db-password --runner backups < password.txt
        hero-supervisor secret list
      """,
    subcommands: [SecretSet.self, SecretList.self, SecretDelete.self])
}

struct SecretSet: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Create or replace a secret, from standard input.",
    discussion: """
      The value is UTF-8 text of up to 30 KiB. A byte order mark and one final line
      ending are removed. On a terminal, the command prompts for one line and does not
      echo it.

      EXAMPLES
        hero-supervisor secret set db-password --runner backups
        hero-supervisor secret set ssh-key --runner deploys --keep-newline < id_rsa
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The secret's name.") var name: String
  @Option(name: .shortAndLong, help: "The runner whose jobs may use it.", completion: .runnerName) var runner =
    RunnerName.fallback.rawValue
  @Flag(help: "Keep the final line ending of a file or pipe.") var keepNewline = false

  func run() async throws {
    let value = try readValue()
    let node = try NodeConnection.open(client)
    let others = await node.lookUp("secret.list", ["runner": .string(runner)])?.elements ?? []
    try await client.perform(
      "secret.set", ["runner": .string(runner), "name": .string(name), "value": .string(value)],
      confirmation: "set \(name)", on: node)
    if others.contains(where: { $0["name"] == .string(name) }) {
      // No node reveals the old value, so it counts as different.
      UpdateReport("secret \(name)").print(from: ["value": "old"], to: ["value": "new"])
    }
    let last = keepNewline ? value.last { !$0.isNewline } : value.last
    for (verb, character) in [("begins", value.first), ("ends", last)] where character?.isWhitespace == true {
      StandardStreams.error("warning: the value \(verb) with whitespace, which is part of the secret\n")
    }
  }

  private static var tooLarge: CommandFailure { .usage("the value exceeds \(StoredSecret.maximumValueBytes) bytes") }

  private func readValue() throws(CommandFailure) -> String {
    let bytes = try isatty(STDIN_FILENO) == 1 ? SecretPrompt.readLine() : readInput()
    var value: String
    do throws(TextFile.Failure) { value = try TextFile.decode(bytes) } catch {
      guard error.cause != .system else { throw .failed(error.reason) }
      throw .usage("standard input: \(error.reason)", hints: ["encode a binary value with base64"])
    }
    if !keepNewline, value.last == "\n" || value.last == "\r\n" { value.removeLast() }
    guard !value.isEmpty else { throw .usage("the value on standard input is empty") }
    guard value.utf8.count <= StoredSecret.maximumValueBytes else { throw Self.tooLarge }
    return value
  }

  private func readInput() throws(CommandFailure) -> [UInt8] {
    // Leaves room for UTF-16 with its byte order mark and CRLF.
    let limit = 2 * (StoredSecret.maximumValueBytes + 3)
    do throws(FileBytes.Failure) {
      return try FileBytes.readAll(STDIN_FILENO, named: "standard input", limit: limit)
    } catch {
      throw error.code == EFBIG ? Self.tooLarge : .usage("cannot read standard input: \(error.reason)")
    }
  }
}

struct SecretList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List secrets, without their values.",
    discussion: """
      KEY is missing if the responding node cannot decrypt the secret.

      EXAMPLES
        hero-supervisor secret list --runner backups
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions
  @Option(name: .shortAndLong, help: "List only this runner's secrets.", completion: .runnerName) var runner: String?

  func run() async throws {
    var params: JSONObject = [:]
    if let runner { params["runner"] = .string(runner) }
    let result = try await client.call("secret.list", .object(params))
    if lists.print(result, client) { return }
    let rows = result.elements.map { secret -> [String] in
      let key = secret["readable"] == .bool(true) ? "ok" : "missing"
      return secret.cells("name", "runner", "updated_at") + [key]
    }
    let table = Table(["NAME", "RUNNER", "UPDATED", "KEY"], rows: rows)
    StandardStreams.out(table: lists.isWide ? table.rendered : table.rendered(dropping: ["UPDATED"]))
  }
}

struct SecretDelete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Delete a secret.",
    discussion: """
      Running jobs keep the value. Jobs that need it later fail.

      EXAMPLES
        hero-supervisor secret delete db-password --runner backups
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The secret's name.") var name: String
  @Option(name: .shortAndLong, help: "The secret's runner.", completion: .runnerName) var runner = RunnerName.fallback
    .rawValue

  func run() async throws {
    try await client.perform(
      "secret.delete", ["runner": .string(runner), "name": .string(name)], confirmation: "deleted \(name)")
  }
}
