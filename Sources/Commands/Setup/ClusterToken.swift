import ArgumentParser
import JSONRPC
import SupervisorAPI
import Terminal

/// `hero-supervisor cluster token …`: the tokens with which nodes join.
struct ClusterToken: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "token", abstract: "Create, list and revoke join tokens.",
    discussion: """
      A token admits any number of nodes until it expires, and gives its holder full
      control of the cluster. These commands require an admin key.

      EXAMPLES
        hero-supervisor cluster token create
        hero-supervisor cluster token list
        hero-supervisor cluster token revoke 3f9c1a7be204
      """,
    subcommands: [Create.self, List.self, Show.self, Revoke.self])

  struct Create: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a join token, and print it once.",
      discussion: """
        EXAMPLES
          hero-supervisor cluster token create --expires-in 10m
          hero-supervisor cluster token create | ssh n2 hero-supervisor cluster join -
        """)

    @OptionGroup var client: ClientOptions
    @Option(help: ArgumentHelp("The token's lifetime, at most 365d. (default: 24h)", valueName: "duration"))
    var expiresIn: String?

    func run() async throws {
      var params = JSONObject()
      if let expiresIn {
        guard let milliseconds = KeyCreate.milliseconds(expiresIn) else {
          throw CommandFailure.usage(
            "--expires-in: expected a duration with a unit, such as 10m, got \(quoted(expiresIn))")
        }
        params["expires_in_seconds"] = .int((milliseconds + 999) / 1000)
      }
      let answer = try await client.call("token.create", .object(params))
      if client.json { return StandardStreams.out(json: answer) }
      guard let token = answer["token"]?.stringValue else { throw CommandFailure.unexpected("token.create", .null) }
      StandardStreams.error(
        "created the token \(answer[cell: "id"]) for `hero-supervisor cluster join`, valid until \(answer[cell: "expires_at"])\n"
      )
      if answer["needs_sqlite_flag"] == true { StandardStreams.error("\(ClusterJoin.storeChoices)\n") }
      StandardStreams.out("\(token)\n")
    }
  }

  struct List: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "List join tokens, without their secrets.",
      discussion: """
        STATE is valid, expired or revoked.

        EXAMPLES
          hero-supervisor cluster token list
        """)

    @OptionGroup var client: ClientOptions
    @OptionGroup var lists: ListOptions

    func run() async throws {
      let result = try await client.call("token.list", .object([:]))
      if lists.print(result, client, name: { $0["id"] }) { return }
      let rows = result.elements.map { $0.cells("id", "state", "created_at", "expires_at", "created_by") }
      StandardStreams.out(table: Table(["ID", "STATE", "CREATED", "EXPIRES", "CREATOR"], rows: rows).rendered)
    }
  }

  struct Show: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show a join token's state, without its secret.",
      discussion: """
        EXAMPLES
          hero-supervisor cluster token show 3f9c1a7be204
        """)

    @OptionGroup var client: ClientOptions
    @Argument(help: "The id that `cluster token list` shows, or the token itself.") var id: String

    func run() async throws {
      let id = try ClusterToken.id(of: id)
      let tokens = try ListEntry.find("token", id, by: "id", in: await client.call("token.list", .object([:])))
      ListEntry.print(tokens[0], asJSON: client.json)
    }
  }

  struct Revoke: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Revoke a join token on all nodes.",
      discussion: """
        Nodes that have joined with it stay members.

        EXAMPLES
          hero-supervisor cluster token revoke 3f9c1a7be204
        """)

    @OptionGroup var client: ClientOptions
    @Argument(help: "The id that `cluster token list` shows, or the token itself.") var id: String

    func run() async throws {
      let id = try ClusterToken.id(of: id)
      try await client.perform("token.revoke", ["id": .string(id)], confirmation: "revoked \(id)")
    }
  }

  private static func id(of text: String) throws(CommandFailure) -> String {
    let id = JoinToken(text: text)?.id ?? text
    // The id is logged, so a damaged token must not pass as one.
    guard id.utf8.allSatisfy({ Character(UnicodeScalar($0)).isHexDigit }) else {
      throw .usage("expected a complete token, or an id from `hero-supervisor cluster token list`")
    }
    return id
  }
}
