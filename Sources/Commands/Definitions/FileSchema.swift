import JSONRPC
import Supervisor
import SupervisorAPI

/// The JSON Schema of files for `apply` and of pipelines, from `openrpc.json` and the table of keys.
///
/// An editor types scalars by their look, whereas the field decides here. So text may look like a number, and the reverse.
struct FileSchema {
  private let api = SupervisorAPI.openRPCDocument

  private static let text: JSON = ["type": ["string", "number", "boolean"]]
  private static let texts: JSON = ["type": "array", "items": text]
  /// For the keys that the API lacks, or does not describe.
  private static let descriptions = [
    "payload": "The command or script.", "file": "A local file with the script, relative to this file.",
    "retries": "How often to try again after a failure, timeout or signal.",
    "array": "Ranges such as 1-20, a list of items, or {from: STEP} for the lines that it prints; each gets a job.",
    "if": "A shell command. The step runs if it exits with 0, and is skipped if it exits with 1.",
    "skip_with": "The step is skipped if all of these are. Default: those in after and input_from.",
    "after": "The steps to wait for.",
    "input_from": "The steps to wait for, and whose results to provide.", "inputs": "Local files for the workspace.",
    "exclude": "Patterns of files to leave out of an upload.", "stdin": "A local file for standard input.",
    "sequential": "Whether each step waits for those above it, besides its own dependencies. Default: true.",
    "from": "The directory with a runner's code, relative to this file.",
    "include": "Paths or patterns to send although they are ignored, untracked or like keys.",
    "code": "The code that each node prepares, and in which the runner's jobs and services start.",
    "failover": "Whether a service with a directory may start on another node, without its files.",
    "ca_file": "A local file with the receiver's CA.",
    "timeout": "The time limit of each attempt, such as 30m, or none.",
    "url": "The receiver's URL, or env:NAME or file:PATH.",
  ]

  var document: JSON {
    let job = ["ScheduledJob", "JobOptions"].map { api["components"]?["schemas"]?[$0] ?? .null }
    let sources: [(String, FileSection, [JSON])] = [
      ("runner_defaults", .runnerDefaults, [parameters(of: "runner.update")]),
      ("runners", .runner, [parameters(of: "runner.update")]),
      ("templates", .template, [parameters(of: "template.set")] + job),
      ("schedules", .schedule, [parameters(of: "schedule.create")]),
      ("services", .service, [parameters(of: "service.create")]),
      ("webhooks", .webhook, [parameters(of: "webhook.create")]),
      ("scheduled_job", .scheduledJob, job), ("template_job", .templateJob, job), ("step", .step, job),
      ("pipeline", .pipeline, job), ("code", .code, [api["components"]?["schemas"]?["RunnerCode"] ?? .null]),
      ("install", .install, [api["components"]?["schemas"]?["RunnerCode"]?["properties"]?["install"] ?? .null]),
    ]
    var definitions = JSONObject()
    for (name, section, schemas) in sources {
      var properties = JSONObject()
      for key in section.keys {
        let shared = "\(name).\(key.names[0])"
        definitions[shared] = schema(
          of: key, in: name, api: schemas.lazy.compactMap { property(key.field, of: $0) }.first)
        for spelling in key.names {
          properties[spelling] = Self.reference(shared)
          properties[String(spelling.map { $0 == "_" ? "-" : $0 })] = Self.reference(shared)
        }
      }
      if name == "step" { properties["name"] = Self.text }
      definitions[name] = Self.mapping(properties, isFile: name == "pipeline")
    }
    var top: JSONObject = [
      "name": [
        "description": "The name under which the cluster records the entries.",
        "type": ["string", "number", "boolean"],
      ]
    ]
    for (list, _) in FileSection.lists {
      top[list] = list == "runner_defaults" ? Self.reference(list) : Self.named(list)
    }
    return [
      "$schema": "http://json-schema.org/draft-07/schema#", "title": "Hero Supervisor definitions or pipeline",
      "if": ["required": ["steps"]], "then": Self.reference("pipeline"), "else": Self.mapping(top, isFile: true),
      "definitions": .object(definitions),
    ]
  }

  private static func reference(_ name: String) -> JSON { ["$ref": .string("#/definitions/\(name)")] }

  private static func mapping(_ properties: JSONObject, isFile: Bool) -> JSON {
    var object: JSONObject = [
      "type": ["object", "null"], "properties": .object(properties), "additionalProperties": false,
    ]
    if isFile { object["patternProperties"] = ["^(x-|\\$schema$)": true] }
    return .object(object)
  }

  /// Entries by their names, or in a list.
  private static func named(_ name: String) -> JSON {
    [
      "type": ["object", "array", "null"], "additionalProperties": reference(name),
      "items": ["allOf": [reference(name)], "required": ["name"]],
    ]
  }

  private func schema(of key: FileKey, in section: String, api: JSON?) -> JSON {
    let own = api.map(loosened) ?? Self.text
    let forms: [JSON] =
      switch key.shape {
      case .plain where section == "templates" && key.field == "params": [["type": "object"]]
      case .plain where key.field == "sequential": [loosened(["type": "boolean"])]
      case .plain, .secretFile: [own]
      case .list where section == "code" || section == "install": [Self.text, Self.texts]
      case .envFile: [Self.text, Self.texts]
      case .install: [Self.reference("install")]
      case .code: [Self.text, Self.reference("code")]
      case .duration: [["type": ["number", "string"], "pattern": "^(none$|[ .0-9])"]]
      case .retries: [["type": ["integer", "string"], "pattern": "^[0-9]+$", "minimum": 0]]
      case .listOrText where key.field == "array":
        [
          Self.text, Self.texts,
          [
            "type": "object",
            "properties": [
              "from": Self.text,
              "max": loosened(["type": "integer", "minimum": 1, "maximum": .int(Int64(Branch.ItemSource.maximumItems))]
              ),
            ],
            "required": ["from"], "additionalProperties": false,
          ],
        ]
      case .command, .listOrText: [Self.text, Self.texts]
      case .pairs, .sources:
        [
          Self.text, Self.texts,
          ["type": "object", "additionalProperties": ["type": ["string", "number", "boolean", "null"]]],
        ]
      case .list, .commas, .backoff, .limit, .rate, .unique, .check: [Self.text, own]
      case .time: [Self.text]
      case .job: [Self.reference(section == "schedules" ? "scheduled_job" : "template_job")]
      case .steps: [Self.named("step")]
      }
    var schema: JSONObject = ["anyOf": .array(forms + [["type": "null"]])]
    // The keys of a runner's code and of a webhook share names with those of jobs.
    let prefersAPI = section == "code" || section == "webhooks" && key.field == "from"
    let general = Self.descriptions[String(key.field.trimmingPrefix("job."))].map(JSON.string)
    schema["description"] = prefersAPI ? api?["description"] ?? general : general ?? api?["description"]
    if key.shape == .envFile { schema["description"] = "Files of NAME=VALUE lines, relative to this file. env wins." }
    return .object(schema)
  }

  private func parameters(of method: String) -> JSON {
    api["methods"]?.elements.first { $0["name"] == .string(method) }?["params"]?[0]?["schema"] ?? .null
  }

  /// Follows a path with dots through references and alternatives.
  private func property(_ path: String, of schema: JSON) -> JSON? {
    path.split(separator: ".").reduce(JSON?.some(schema)) { parent, name in
      guard let parent else { return .none }
      return ([parent] + (parent["anyOf"]?.elements ?? [])).lazy.compactMap {
        resolved($0)["properties"]?[String(name)]
      }.first
    }
  }

  private func resolved(_ schema: JSON) -> JSON {
    guard let name = schema["$ref"]?.stringValue?.split(separator: "/").last else { return schema }
    return api["components"]?["schemas"]?[String(name)] ?? .null
  }

  /// Returns the API's schema with the types that an editor may give to a valid scalar.
  private func loosened(_ given: JSON) -> JSON {
    guard var schema = resolved(given).objectValue else { return given }
    for key in ["default", "format", "pattern", "description"] { schema[key] = nil }
    for key in ["items", "additionalProperties"] { schema[key] = schema[key].map(loosened) }
    if let forms = schema["anyOf"] { schema["anyOf"] = .array(forms.elements.map(loosened)) }
    if let properties = schema["properties"]?.objectValue {
      schema["properties"] = .object(JSONObject(members: properties.members.map { ($0.key, loosened($0.value)) }))
    }
    let types = schema["type"].map { $0.arrayValue ?? [$0] } ?? []
    if schema["enum"] != nil { return .object(schema) }
    if types.contains("string") {
      schema["type"] = ["string", "number", "boolean", "null"]
    } else if types.contains("number") || types.contains("integer") {
      (schema["type"], schema["pattern"]) = (
        [types.contains("number") ? "number" : "integer", "string", "null"], "^[-+.0-9]"
      )
    } else if types.contains("boolean") {
      (schema["type"], schema["pattern"]) = (
        ["boolean", "string", "null"], "^([yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF|true|false)$"
      )
    }
    return .object(schema)
  }
}
