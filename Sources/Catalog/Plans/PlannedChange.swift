import ExactText
import Gossip
import JSONRPC
import JobModel

/// What a plan does to one definition. The definitions are in their stored form, so that an undo restores them exactly.
package struct PlannedChange: Hashable, Sendable {
  /// A definition, or its absence, with the name under which it is applied.
  struct State: Hashable, Sendable {
    var definition: JSON?
    var owner: ApplyRequest.Owner?
  }

  package let noun: String
  package let name: ExactText
  /// As `config.apply` reports it.
  package let action: String
  /// The runners that it concerns, before or after.
  package internal(set) var runners: [RunnerName]
  let before, after: State
  /// The state before the halted plan from which it is inherited.
  var inherited: State?
  var isPruned = false
  /// Whether it only gives a runner's release to a service.
  var followsRunner = false

  /// What an undo or a rollback restores.
  var original: State { inherited ?? before }
  var kind: DefinitionKind? { DefinitionKind.all.first { $0.noun == noun } }
  package var title: String { "\(noun) \(name.rawValue)" }
  package var isInherited: Bool { inherited != nil }

  init(
    _ noun: String, _ name: ExactText, action: String, from before: (any Definition)?, to after: (any Definition)?,
    owners: (before: ApplyRequest.Owner?, after: ApplyRequest.Owner?)
  ) {
    (self.noun, self.name, self.action) = (noun, name, action)
    runners = Set((after?.runners ?? []) + (before?.runners ?? [])).filter { !$0.rawValue.isEmpty }.sorted()
    self.before = State(definition: before?.stored, owner: owners.before)
    self.after = State(definition: after?.stored, owner: owners.after)
  }

  /// Returns `nil` for an absent definition.
  func load<Value: Definition>(_ state: State, as: Value.Type = Value.self) throws(JSONRPCError) -> Value? {
    guard let json = state.definition else { return nil }
    guard let value = Value(stored: json, named: name) else {
      throw .wrongState("This node cannot read the \(title) of a deployment", data: [:])
    }
    return value
  }

  /// The service as it will be, if this changes one that remains.
  package var service: Service? { noun == DefinitionKind.service.noun && !isPruned ? try? load(after) : nil }

  func serviceEdit() throws(JSONRPCError) -> ServiceEdit {
    guard let wanted: Service = try load(after) else { throw .notFound("service", name.rawValue) }
    return ServiceEdit(from: try load(before), to: wanted)
  }

  /// The step that writes it.
  /// - Parameter hasCode: whether the plan changes any runner's code, or migrates.
  func step(inPlanWithCode hasCode: Bool) -> PlanProgress.Step {
    if isPruned || action == "disown" { return .pruning }
    if kind?.followsServices == true { return .committing }
    guard let service else { return .preparing }
    return hasCode && service.current.program.release?.code == nil ? .updatingStores : .updating
  }

  init?(_ json: JSON) {
    guard let noun = json["kind"]?.stringValue, let name = json["name"]?.stringValue, !name.isEmpty,
      name.utf8.count <= Record.maximumNameBytes, let action = json["action"]?.stringValue,
      let runners = json["runners"]?.strings, let before = State(json["before"]), let after = State(json["after"])
    else { return nil }
    (self.noun, self.name, self.action) = (noun, ExactText(name), action)
    (self.runners, self.before, self.after) = (runners.map(RunnerName.init(trusted:)), before, after)
    (inherited, isPruned, followsRunner) = (State(json["inherited"]), json["pruned"] == true, json["follows"] == true)
  }

  var stored: JSON {
    var object: JSONObject = [
      "kind": .string(noun), "name": .string(name.rawValue), "action": .string(action),
      "runners": JSON(strings: runners.map(\.rawValue)), "before": before.stored, "after": after.stored,
    ]
    if let inherited { object["inherited"] = inherited.stored }
    if isPruned { object["pruned"] = true }
    if followsRunner { object["follows"] = true }
    return .object(object)
  }
}

extension PlannedChange.State {
  fileprivate init?(_ json: JSON?) {
    guard let object = json?.objectValue else { return nil }
    self.init(definition: object["definition"], owner: object["owner"]?.stringValue.map { .init(trusted: $0) })
  }

  fileprivate var stored: JSON {
    var object = JSONObject()
    if let definition { object["definition"] = definition }
    if let owner { object["owner"] = .string(owner.rawValue) }
    return .object(object)
  }
}
