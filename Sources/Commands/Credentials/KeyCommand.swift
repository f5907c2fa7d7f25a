import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor key …`: keys of the API that are made and revoked while the cluster runs.
struct KeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key", abstract: "Create, list and revoke API keys.",
    discussion: """
      A new or revoked key reaches every node within a second, and an offline node
      when it rejoins. Keys from the configuration are neither listed nor changed.
      These commands require an admin key.

      EXAMPLES
        hero-supervisor key create ci --scope user --runner builds --expires-in 90d
        hero-supervisor key list
        hero-supervisor key revoke ci
      """,
    subcommands: [KeyCreate.self, KeyList.self, KeyShow.self, KeyRevoke.self])
}

struct KeyCreate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "create", abstract: "Create a key, and print it once.",
    discussion: """
      Prints the key to standard output; no node stores it. SCOPE is admin
      (everything), user (jobs), register (runners), read (read-only methods) or
      worker (executing jobs remotely). --runner limits the key to those runners'
      jobs. --template, instead of both, creates a trigger-only key. Once the first
      key is created, methods that were open require a key on every node. The first
      key of scope user also confines new jobs, unless jobs.confine is false.

      EXAMPLES
        umask 077; hero-supervisor key create ci --scope user > ci.key
        hero-supervisor key create ci --scope user --runner builds --runner tests
        hero-supervisor key create deployer --template deploy
        hero-supervisor key create grafana --scope read --expires-in 365d
        hero-supervisor key create ops --scope admin --expires-at 2027-01-01T00:00:00Z
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The key's name, which identifies it in logs.") var name: String
  @Option(
    help: "A scope to grant; may be repeated.", completion: .list(["admin", "user", "register", "read", "worker"]))
  var scope: [String] = []
  @Option(
    help: "Allow only starting this template, and reading and stopping its runs; may be repeated.",
    completion: .templateName)
  var template: [String] = []
  @Option(
    name: .shortAndLong, help: "Restrict the key to this runner; may be repeated. (default: all)",
    completion: .runnerName)
  var runner: [String] = []
  @Option(help: "Restrict the key to this caller_id and apply the limits of that caller. (default: any)")
  var caller: String?
  @Option(help: .hidden) private var callerID: String?
  @Option(help: ArgumentHelp("The expiry time, such as 2027-01-01T00:00:00Z. (default: never)", valueName: "time"))
  var expiresAt: String?
  @Option(
    help: ArgumentHelp("The key's lifetime, such as 90d, 12h or 30m, by this machine's clock.", valueName: "duration"))
  var expiresIn: String?

  mutating func validate() throws {
    caller = callerID.take() ?? caller
    if scope.isEmpty && template.isEmpty { throw ValidationError("pass --scope, or --template for a trigger-only key") }
    if !template.isEmpty && !(scope.isEmpty && runner.isEmpty) {
      throw ValidationError("--template creates a trigger-only key; omit --scope and --runner")
    }
    if expiresAt != nil && expiresIn != nil { throw ValidationError("pass --expires-at or --expires-in, not both") }
    if let expiresIn, Self.milliseconds(expiresIn) == nil {
      throw ValidationError(
        "--expires-in: expected a duration with a unit, such as 90d, of at most 100 years, got \(quoted(expiresIn))")
    }
  }

  /// - Returns: `nil` if the duration is invalid or longer than a century.
  static func milliseconds(_ duration: String) -> Int64? {
    // Require a unit: a bare number could be meant as days or as seconds.
    guard duration.last(where: { !$0.isWhitespace })?.isLetter == true,
      let span = TimeSpan(argument: duration), span.seconds > 0
    else { return nil }
    return span.milliseconds
  }

  func run() async throws {
    var params: JSONObject = ["name": .string(name), "scopes": .array(scope.map(JSON.string))]
    if !runner.isEmpty { params["runners"] = .array(runner.map(JSON.string)) }
    if !template.isEmpty { params["templates"] = .array(template.map(JSON.string)) }
    if let caller { params["caller_id"] = .string(caller) }
    if let expiresAt { params["expires_at"] = .string(try FlagValue.time("--expires-at", expiresAt).time.description) }
    if let time = expiresIn.flatMap(Self.milliseconds) {
      params["expires_at"] = .string("\(Timestamp(milliseconds: Timestamp.now.milliseconds + time))")
    }
    let answer = try await client.call("key.create", .object(params))
    if let notice = answer["notice"]?.stringValue { StandardStreams.error("note: \(notice)\n") }
    if let warning = answer["warning"]?.stringValue { StandardStreams.error("warning: \(warning)\n") }
    if client.json { return StandardStreams.out(json: answer) }
    // Pass `.null` in place of the answer, which may hold the key and must not appear in an error message.
    guard let key = answer["key"]?.stringValue else { throw CommandFailure.unexpected("key.create", .null) }
    StandardStreams.error("created the key \(name.printable()); it is shown only once:\n")
    StandardStreams.out("\(key)\n")
  }
}

struct KeyList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List created keys, including revoked ones.",
    discussion: """
      STATE is valid, expired or revoked. A revoked key is listed until it would
      have expired, or forever if it has no expiry. A key whose templates or runners
      were all deleted counts as revoked.

      EXAMPLES
        hero-supervisor key list
        hero-supervisor key list --json | jq -r '.[] | .name, .state'
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions

  func run() async throws {
    let result = try await client.call("key.list", .object([:]))
    if lists.print(result, client) { return }
    func list(_ value: JSON?, none: String) -> String {
      value?.arrayValue.map { $0.isEmpty ? "-" : $0.map(\.cell).joined(separator: ",") } ?? none
    }
    let rows = result.elements.map { key in
      var access = [list(key["scopes"], none: "-"), list(key["runners"], none: "all")]
      if let templates = key["templates"] { access = ["trigger:" + list(templates, none: ""), "-"] }
      return key.cells("name", "state") + access + key.cells("created_at", "expires_at", "created_by")
    }
    let table = Table(["NAME", "STATE", "SCOPES", "RUNNERS", "CREATED", "EXPIRES", "CREATOR"], rows: rows)
    StandardStreams.out(
      table: lists.isWide ? table.rendered : table.rendered(dropping: ["CREATED", "CREATOR", "RUNNERS"]))
  }
}

struct KeyShow: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a created key's rights and state, but not the key itself.",
    discussion: """
      EXAMPLES
        hero-supervisor key show ci
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The key's name.", completion: .keyName) var name: String

  func run() async throws {
    let keys = try ListEntry.find("key", name, in: await client.call("key.list", .object([:])))
    ListEntry.print(keys[0], asJSON: client.json)
  }
}

struct KeyRevoke: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "revoke", abstract: "Revoke a created key on all nodes.",
    discussion: """
      Revoking a key twice is harmless. Its name may be used again, for a key
      that does not expire before the revoked one would have. The keys and join tokens
      that it has created stay valid, and are named on standard error.

      EXAMPLES
        hero-supervisor key revoke ci
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The key's name.", completion: .keyName) var name: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    // A key that revokes itself can list nothing afterwards.
    let before = try? await warnings(node)
    let result = try await node.call("key.revoke", ["name": .string(name)])
    StandardStreams.out(client.json ? result.pretty() : "revoked \(name)\n")
    let unknown = ["cannot list the keys and join tokens that it has created"]
    for warning in (try? await warnings(node)) ?? before ?? unknown { StandardStreams.error("warning: \(warning)\n") }
  }

  /// Names the valid keys and tokens that the key has created.
  private func warnings(_ node: NodeConnection) async throws -> [String] {
    var warnings: [String] = []
    for (method, field, noun, command) in [
      ("token.list", "id", "join token", "cluster token"), ("key.list", "name", "key", "key"),
    ] {
      for entry in try await node.call(method, .object([:])).elements
      where entry["state"] == "valid" && entry["created_by"] == .string("key \"\(name)\"") {
        let id = entry[cell: field].printable()
        warnings.append(
          "the \(noun) \(id), which it created, is still valid; run `hero-supervisor \(command) revoke \(shellWord(id))`"
        )
      }
    }
    return warnings
  }
}
