import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor service …`
struct ServiceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "service", abstract: "Keep programs and workers running.",
    discussion: """
      Changing a service needs an admin key, or one with the scopes register and
      user for its runner.

      EXAMPLES
        hero-supervisor service create web --runner shop 'exec ./server'
        hero-supervisor service logs web --follow
      """,
    subcommands: [
      ServiceCreateCommand.self, ServiceListCommand.self, ServiceShowCommand.self, ServiceLogsCommand.self,
      ServiceUpdateCommand.self, ServiceScaleCommand.self, ServiceRestartCommand.self, ServiceRollbackCommand.self,
      ServiceStopCommand.self,
      ServiceStartCommand.self, ServiceSignalCommand.self, ServiceDeleteCommand.self,
    ])
}

struct ServiceCreateCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "create", abstract: "Create a service and start it.",
    discussion: """
      Waits until all copies are healthy, and watches them for --healthy-after, at
      most 30s. If they fail, so does this command, but the service remains and
      keeps trying.

      EXAMPLES
        hero-supervisor service create web -r shop --nodes all 'exec ./server'
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service's name.") var name: String
  @Option(
    name: .shortAndLong, help: "The runner that supplies labels, secrets and executors. (default: default)",
    completion: .runnerName)
  var runner: String?
  @OptionGroup var fields: ServiceFields
  @OptionGroup var progress: ServiceProgress

  func run() async throws {
    guard fields.command != nil || fields.file != nil else {
      throw CommandFailure.usage("missing command: pass it as an argument, - for standard input, or --file FILE")
    }
    var params = try fields.changes(to: JSONObject())
    if let runner { params["runner"] = .string(runner) }
    if runner == nil { try await NodeConnection.open(client).silent.completeRunner(of: &params) }
    guard fields.pin else { return try await progress.change(name, by: "service.create", with: params, client) }
    params["name"] = .string(name)
    let node = try NodeConnection.open(client)
    let host = try await node.host(of: node.call("service.create", .object(params)))
    try await progress.change(name, by: "service.update", with: ["node": host], client)
  }
}

struct ServiceUpdateCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "update", abstract: "Change a service, one copy at a time.",
    discussion: """
      Omitted settings stay, and variables are added. The change halts at a copy
      that does not become healthy; the others keep the previous definition.

      EXAMPLES
        hero-supervisor service update web --env VERSION=2
        hero-supervisor service update web --unset check --unset env.DEBUG
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @OptionGroup var fields: ServiceFields
  @Option(
    help: ArgumentHelp(
      "Reset an option, such as check, directory or env, or remove one variable with env.NAME. Repeatable.",
      valueName: "option"
    ))
  var unset: [String] = []
  @OptionGroup var progress: ServiceProgress

  func run() async throws {
    let known = [
      "args", "env_vars", "secret_env", "directory", "node", "stop_target", "check", "healthy_after", "resources",
      "worker_runners", "stop_signal", "stop_grace", "failover", "strict",
    ]
    let unset = try UnsetFields(unset, among: known)
    let service = try await client.call("service.get", ["name": .string(name)])
    var present = service.objectValue ?? [:]
    try unset.remove(from: &present, of: name)
    var params = try fields.changes(to: present)
    if fields.pin { params["node"] = try await NodeConnection.open(client).host(of: .object(present)) }
    for field in unset.affected where !params.keys.contains(field) { params[field] = present[field] ?? JSON.null }
    if params.isEmpty { throw CommandFailure.usage("nothing to change; pass a command or an option") }
    try await progress.change(name, by: "service.update", with: params, present: service, client)
  }
}

struct ServiceScaleCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "scale", abstract: "Set the number of copies on each of a service's nodes.",
    discussion: """
      EXAMPLES
        hero-supervisor service scale web 4
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @Argument(help: "The number of copies.") var count: Int
  @OptionGroup var progress: ServiceProgress

  func run() async throws {
    try await progress.change(name, by: "service.scale", with: ["count": .int(Int64(count))], client)
  }
}

struct ServiceRestartCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restart", abstract: "Replace a service's copies, one at a time.",
    discussion: """
      Fails if a new copy does not become healthy. A stopped service is started.

      EXAMPLES
        hero-supervisor service restart web
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @OptionGroup var progress: ServiceProgress

  func run() async throws { try await progress.change(name, by: "service.restart", client) }
}

struct ServiceRollbackCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rollback", abstract: "Return a service to its previous program.",
    discussion: """
      Restores the command, variables, secrets, directory, check, stop settings and
      resources of the last different program, even after a restart. The count, nodes
      and healthy_after stay, and so do the program's files.

      EXAMPLES
        hero-supervisor service rollback web
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @OptionGroup var progress: ServiceProgress

  func run() async throws { try await progress.change(name, by: "service.rollback", client) }
}

struct ServiceStopCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "stop", abstract: "Stop a service until it is started again.",
    discussion: """
      EXAMPLES
        hero-supervisor service stop web
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String

  func run() async throws {
    let answer = try await NodeConnection.open(client).answer(to: "service.stop", ["name": .string(name)])
    let service = answer.result
    ServiceProgress.warn(of: MissingMembers(answer))
    StandardStreams.out(client.json ? service.pretty() : ServiceProgress.summary(of: service) + "\n")
  }
}

struct ServiceStartCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "start", abstract: "Start a stopped service.",
    discussion: """
      EXAMPLES
        hero-supervisor service start web
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String
  @OptionGroup var progress: ServiceProgress

  func run() async throws { try await progress.change(name, by: "service.start", client) }
}

struct ServiceDeleteCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Stop a service and delete it with its logs.",
    discussion: """
      EXAMPLES
        hero-supervisor service delete web
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The service.", completion: .serviceName) var name: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    let before = await node.lookUp("service.get", name: name)
    let answer = try await node.answer(to: "service.delete", ["name": .string(name)])
    UpdateReport("service \(name)").warnIfOwned(before)
    ServiceProgress.warn(of: MissingMembers(answer))
    StandardStreams.out(client.json ? answer.result.pretty() : "deleted \(name)\n")
  }
}
