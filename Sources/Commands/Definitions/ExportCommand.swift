import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor export`
struct ExportCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "export", abstract: "Print schedules, services and other definitions as a file for apply.",
    discussion: """
      Prints what no file owns, such as the schedules that you have created with
      flags or in the dashboard, or what was applied under --name. It leaves out
      defaults, entries of a node's configuration, and secrets. A webhook's URL
      becomes a reference to a variable. For a backup with jobs, use `store export`.

      EXAMPLES
        hero-supervisor export > hero.yaml
        hero-supervisor export --name shop
      """)

  @OptionGroup var client: ClientOptions
  @Option(help: "Print what was applied under this name.") var name: String?

  /// The file's name if none is given.
  private static let defaultName = "exported"

  func run() async throws {
    let result: JSON
    do throws(CommandFailure) {
      result = try await NodeConnection.open(client).call("config.export", name.map { ["name": .string($0)] } ?? [:])
    } catch {
      var failure = error
      if error.code == ErrorCode.notFound { failure.hints = [] }
      throw failure
    }
    let names = result["names"]?.strings ?? []
    // Under a name in use, `--prune` would delete another file's entries.
    let unused = (1...).lazy.map { $0 == 1 ? Self.defaultName : "\(Self.defaultName)-\($0)" }.first {
      !names.contains($0)
    }
    var file: JSONObject = ["name": .string(name ?? unused ?? Self.defaultName)]
    var variables: [String] = []
    for (list, section) in FileSection.lists {
      guard let value = result["definitions"]?[list], let kind = DefinitionKind.all.first(where: { $0.list == list })
      else { continue }
      let entries = value.elements.map { entry -> (String, JSON) in
        let fields = entry.objectValue ?? [:]
        let short = list == "webhooks" ? Self.webhook(fields, adding: &variables) : ShortForm.of(fields, kind, section)
        return (entry[cell: "name"], .object(short))
      }
      file[list] = kind.isSingle ? value : .object(JSONObject(members: entries))
    }
    if client.json {
      StandardStreams.out(json: .object(file))
    } else {
      StandardStreams.out(Array(YAMLWriter.text(of: file).utf8))
    }
    StandardStreams.warn(result["warnings"]?.strings ?? [])
    if !variables.isEmpty {
      StandardStreams.error("note: before you apply it, set \(variables.joined(separator: ", "))\n")
    }
    if name == nil, !names.isEmpty {
      let others = names.prefix(20).joined(separator: ", ")
      StandardStreams.error("note: this leaves out what was applied from files; pass --name with one of \(others)\n")
    }
  }

  /// Returns a webhook that takes its credentials from variables, and adds their names to `variables`.
  static func webhook(_ entry: JSONObject, adding variables: inout [String]) -> JSONObject {
    var fields = JSONObject(
      members: [("url", entry["server"] ?? .null)]
        + entry.members.filter { $0.key != "server" && $0.key != "signing_secret" })
    fields = ShortForm.of(fields, .webhook, .webhook)
    for field in entry["signing_secret"] == nil ? ["url"] : ["url", "signing_secret"] {
      let words = "webhook_\(entry["name"]?.cell ?? "")_\(field)".uppercased()
      var variable = String(words.map { $0.isLetter || $0.isNumber ? $0 : "_" })
      while variables.contains(variable) { variable += "_" }
      variables.append(variable)
      fields[field] = .string("env:\(variable)")
    }
    return fields
  }
}
