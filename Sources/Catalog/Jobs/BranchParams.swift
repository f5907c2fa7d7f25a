import JSONRPC
import JobModel
import Shell

// Parses `if_job`, `item_from` and what `is_condition` requires.

extension Params {
  func conditionJob(_ name: String) throws(JSONRPCError) -> JobID? { try self.name(name) as JobID }

  func itemSource(_ name: String) throws(JSONRPCError) -> Branch.ItemSource? {
    let source = try params(name)
    try source.refuseOthers(than: ["job", "index", "max"])
    for field in ["index", "max"] { _ = try source.required(field, "an integer") }
    let maximum = try source.optionalInt("max", in: 1...Branch.ItemSource.maximumItems) ?? 1
    return Branch.ItemSource(
      list: try source.name("job"), index: try source.optionalInt("index", in: 1...maximum) ?? 1, maximum: maximum)
  }

  /// Refuses a condition or a list whose failure could pass for its result.
  func checkBranchRules(_ rules: StepRules) throws(JSONRPCError) {
    guard rules.isCondition || rules.isList else { return }
    if rules.allowsFailure {
      throw .invalidField(field("allow_failure"), "would let a failure decide about other jobs; remove it")
    }
    guard rules.isCondition else { return }
    if let executor: ExecutorName = try optionalName("executor"), executor != .shell {
      throw .invalidField(field("is_condition"), "needs the executor \"shell\", not \"\(executor)\"")
    }
    if let reason = optional("payload")?.stringValue.flatMap(ConditionScript.refusal) {
      throw .invalidField(field("payload"), reason)
    }
  }
}

extension Branch.ItemSource {
  var json: JSON { ["job": .string(list.rawValue), "index": .int(Int64(index)), "max": .int(Int64(maximum))] }
}
