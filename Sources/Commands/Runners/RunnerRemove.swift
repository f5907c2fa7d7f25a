import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner remove`
struct RunnerRemove: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "remove",
    abstract: "Stop a runner, fail its unfinished jobs, and remove it with its services and secrets.",
    discussion: """
      The command first lists what is lost, and on a terminal asks for confirmation.
      Keys that are limited to the runner or its templates lose that access when the
      name is registered again, unless one of those keys registers it.

      EXAMPLES
        hero-supervisor runner remove nightly-2
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @Flag(name: .shortAndLong, help: "Do not ask for confirmation.") var yes = false

  func run() async throws {
    let node = try NodeConnection.open(client).silent
    var status: JSON?
    do throws(CommandFailure) { status = try await node.call("get_runner_status", ["actor_id": .string(name)]) } catch {
      if error.status == .unreachable { throw error }
      // The removal reports the same refusal, unless a runner that is gone has left secrets behind.
    }
    let losses = await losses(status, on: node)
    if !losses.isEmpty {
      StandardStreams.error("removing \(name.printable()):\n" + losses.map { "  \($0.printable())\n" }.joined())
      if !yes, Question.canBeAsked, !Question.isConfirmed("remove \(name.printable())?") {
        throw CommandFailure.failed("cancelled; nothing was changed")
      }
    }
    try await client.perform("remove_runner", ["actor_id": .string(name)], confirmation: "removed \(name)")
    UpdateReport("runner \(name)").warnIfOwned(status)
    await warnOfKeys()
  }

  /// Describes what the removal destroys. A key that may remove a runner need not be allowed to list all of that.
  private func losses(_ status: JSON?, on node: NodeConnection) async -> [String] {
    let secrets = try? await node.call("secret.list", ["runner": .string(name)]).elements
    let counts = try? await node.call("jobs.count", ["runner": .string(name)])
    var losses: [String] = []
    for (kind, items) in [("service", status?["services"]?.elements ?? []), ("secret", secrets ?? [])]
    where !items.isEmpty {
      losses.append("deletes \(counted(items.count, kind)): \(items.map { $0[cell: "name"] }.joined(separator: ", "))")
    }
    if status == nil { return losses }
    if secrets == nil { losses.append("deletes its secrets, if it has any; only an admin key can list them") }
    guard let counts else { return losses + ["fails its unfinished jobs, if it has any"] }
    let states = ["queued", "running"]
    let jobs = states.reduce(0) { $0 + Int(counts["counts"]?[$1]?.intValue ?? 0) }
    let isCapped = counts["capped"]?.strings?.contains(where: states.contains) == true
    if jobs > 0 { losses.append("fails \(isCapped ? "more than " : "")\(counted(jobs, "unfinished job"))") }
    return losses
  }

  private func warnOfKeys() async {
    // Only an admin key can list the keys. The node logs them in any case.
    guard let keys = try? await client.call("key.list", [:]).elements, !keys.isEmpty else { return }
    let templates = (try? await client.call("template.list", [:]))?["templates"]?.elements ?? []
    let own = templates.filter { $0["runners"]?.elements.contains(.string(name)) == true }.compactMap { $0["name"] }
    for key in keys where key["state"] == "valid" {
      let isLimited = key["runners"]?.elements.contains(.string(name)) == true
      guard isLimited || key["templates"]?.elements.contains(where: own.contains) == true else { continue }
      StandardStreams.error(
        "warning: the key \(key[cell: "name"].printable()) will not work for a new runner of this name\n")
    }
  }
}
