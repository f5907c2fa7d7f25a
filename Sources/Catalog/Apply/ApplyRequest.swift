import ExactText
import JSONRPC
import JobModel

/// The definitions that a call of `config.apply` asks for, each valid by itself.
package struct ApplyRequest: Sendable {
  /// The name under which they are applied.
  struct Owner: Name {
    let rawValue: String
    init(trusted: String) { rawValue = trusted }

    /// Stands for the applications that have created their own schedules.
    static let application = Owner(trusted: "application")

    /// Whether it is the name under which a Python application applies its periodic tasks.
    var isOfApplication: Bool { rawValue.utf8.starts(with: "tasks-".utf8) }
  }

  /// What becomes of the definitions that were applied under the same name, and are not in the request.
  enum Leftovers {
    case keep, prune, disown
    /// They are kept, but a schedule or service among them stops the call.
    case undecided
  }

  let owner: Owner
  /// The owner whose definitions it may take over.
  let adopted: Owner?
  let leftovers: Leftovers
  /// By `DefinitionKind.noun`. A kind that the client may not know is absent.
  private(set) var definitions: [String: [any Definition]] = [:]

  static let maximumEntries = 2000

  package init(_ params: Params, _ writers: CatalogWriters) throws {
    owner = try params.name("name")
    adopted = try params.optionalName("adopt")
    let (prunes, disowns) = (try params.bool("prune", default: false), try params.bool("disown", default: false))
    if prunes, disowns || adopted != nil { throw params.invalid("prune", expected: "to come without adopt and disown") }
    leftovers = prunes ? .prune : disowns ? .disown : params.optional("prune") == nil ? .undecided : .keep
    let now = writers.schedules.host.scheduleTime
    for kind in DefinitionKind.all where kind.isKnownToAllClients || params.optional(kind.list) != nil {
      definitions[kind.noun] = try Self.entries(of: kind, in: params).map { try kind.parse($0, now) }
    }
  }

  package func defines(_ kind: DefinitionKind) -> Bool { definitions[kind.noun]?.isEmpty == false }

  private static func entries(of kind: DefinitionKind, in params: Params) throws -> [Params] {
    if kind.isSingle {
      let entry = try params.params(kind.list)
      try entry.refuseOthers(than: kind.fields)
      return kind.fields.contains { entry.optional($0) != nil } ? [entry] : []
    }
    let expected = "a list of at most \(maximumEntries) objects, each with a name"
    let objects = try params.list(kind.list, count: 0...maximumEntries, expected: expected) { $0.objectValue } ?? []
    let entries = objects.enumerated().map { Params($1, path: params.field("\(kind.list)[\($0)]")) }
    var names: Set<ExactText> = []
    for entry in entries {
      try entry.refuseOthers(than: ["name"] + kind.fields)
      guard names.insert(ExactText(try entry.string("name"))).inserted else {
        throw entry.invalid("name", expected: "a name that no earlier entry has")
      }
    }
    return entries
  }
}
