import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor template …`
struct TemplateCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "template", abstract: "List, show and delete stored jobs and pipelines.",
    discussion: """
      Define templates with apply, and start them with job run or job submit.

      EXAMPLES
        hero-supervisor template show report
        hero-supervisor job run --template report --param TENANT=acme
      """,
    subcommands: [
      TemplateListCommand.self, TemplateShowCommand.self, TemplateRunsCommand.self, TemplateDeleteCommand.self,
    ])
}

struct TemplateListCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List the templates.",
    discussion: """
      Optional parameters are in brackets.

      EXAMPLES
        hero-supervisor template list
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions

  func run() async throws {
    let templates = try await client.call("template.list", [:])["templates"]?.elements ?? []
    if lists.print(.array(templates), client) { return }
    let rows = templates.map { template -> [String] in
      let declared = template["params"]?.objectValue?.members ?? []
      let names: [String] = declared.map { $0.value["default"]?.stringValue == nil ? $0.key : "[\($0.key)]" }
      let runners: [String] = (template["runners"]?.elements ?? []).map(\.cell)
      let steps = template[cell: "step_count"]
      return [
        template[cell: "name"], runners.joined(separator: ","), steps == "0" ? "-" : steps,
        names.isEmpty ? "-" : names.joined(separator: " "), template[cell: "description"],
      ]
    }
    let header = ["TEMPLATE", "RUNNERS", "STEPS", "PARAMETERS", "DESCRIPTION"]
    StandardStreams.out(table: Table(header, rightAligned: ["STEPS"], rows: rows).rendered)
  }
}

struct TemplateShowCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a template's parameters and steps.",
    discussion: """
      EXAMPLES
        hero-supervisor template show report
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The template.", completion: .templateName) var name: String

  func run() async throws {
    let template = try await client.call("template.get", ["name": .string(name)])
    if client.json { return StandardStreams.out(json: template) }
    Self.show(["name", "description", "runner", "strict", "owner"], of: template)
    for (key, declaration) in template["params"]?.objectValue?.members ?? [] {
      StandardStreams.out("\nparameter \(key)\(declaration["default"]?.stringValue == nil ? " (required)" : "")\n")
      Self.show(["description", "default", "choices", "pattern"], of: declaration)
    }
    if let job = template["job"] { Self.show(job: job, titled: "job") }
    for (key, step) in template["steps"]?.objectValue?.members ?? [] { Self.show(job: step, titled: "step \(key)") }
  }

  private static func show(job: JSON, titled title: String) {
    StandardStreams.out("\n\(title)\n")
    show((job.objectValue?.keys ?? []).filter { $0 != "payload" } + ["payload"], of: job)
  }

  private static func show(_ fields: [String], of object: JSON) {
    for field in fields {
      guard var text = object[field]?.cell else { continue }
      if text.last == "\n" { text.removeLast() }
      let gap = text.utf8.contains(0x0A) ? "\n  " : String(repeating: " ", count: max(1, 13 - field.count))
      StandardStreams.out("\(field)\(gap)\(text.isEmpty ? "\"\"" : text.printableBelow)\n")
    }
  }
}

struct TemplateDeleteCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Delete a template, but not its runs.",
    discussion: """
      Fails while a schedule uses the template. Its trigger-only keys are named on
      standard error. They do not work for a later template of this name.

      EXAMPLES
        hero-supervisor template delete report
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The template.", completion: .templateName) var name: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    let before = await node.lookUp("template.get", name: name)
    let result = try await node.call("template.delete", ["name": .string(name)])
    UpdateReport("template \(name)").warnIfOwned(before)
    StandardStreams.out(client.json ? result.pretty() : "deleted \(name)\n")
    for key in result["keys"]?.elements ?? [] {
      StandardStreams.error("warning: the key \(key.cell.printable()) has lost its access to this template\n")
    }
  }
}
