import ExactText
import JSONRPC
import JobModel
import Shell
import Terminal

/// What decides whether a step runs: its keys `if`, `skip_with` and `array: {from: STEP}`.
struct StepBranch: Sendable {
  /// The command of `if`.
  var condition: String?
  /// The step whose output has the items, and how many there may be.
  private(set) var list: (step: String, maximum: Int)?
  /// The step is skipped if all of these are. `addBranches` leaves only what can happen.
  var skipWith: [String] = []
  fileprivate(set) var isCondition = false
  fileprivate(set) var isList = false

  private static let defaultMaximum = 100

  /// The fields that a condition shares with its step: those for its start, its surroundings and its retries.
  static let sharedFields: Set = [
    "runner", "timeout", "env_vars", "secret_env", "caller_id", "created_at", "updated_at", "traceparent", "priority",
    "run_at", "start_before", "after", "on_failure", "always", "require", "directory", "inputs", "input_from",
    "max_attempts", "retry_on", "backoff",
  ]

  init() {}

  init(_ step: JSONObject, at path: String) throws(InvalidDefinition) {
    if let value = step["if"] { condition = try Self.command(value, at: "\(path).if") }
    guard let array = step["array"]?.objectValue else { return }
    try InvalidDefinition.refuseKeys(of: array, otherThan: ["from", "max"], at: "\(path).array.")
    guard let name = array["from"]?.stringValue else {
      throw InvalidDefinition("\(path).array", "expected from: STEP, the step that prints one item on each line")
    }
    let given = array["max"] ?? .int(Int64(Self.defaultMaximum))
    let limit = Branch.ItemSource.maximumItems
    guard let maximum = given.integerValue ?? given.stringValue.flatMap({ Int64($0) }),
      (1...Int64(limit)).contains(maximum)
    else {
      throw InvalidDefinition(
        "\(path).array.max", "expected a number from 1 to \(limit), got \(quoted(given.stringValue ?? given.text))")
    }
    list = (name, Int(maximum))
  }

  private static func command(_ value: JSON, at path: String) throws(InvalidDefinition) -> String {
    guard let text = value.stringValue else {
      throw InvalidDefinition(
        path, "expected a shell command as text, got \(value.kind); quote it, as in '[ -s FILE ]'")
    }
    if ["always()", "failure()", "success()", "cancelled()"].containsExactly(text) {
      throw InvalidDefinition(
        path, "expected a shell command; write always: true to run after a failure, and test $HERO_RUN_STATUS here")
    }
    if let reason = ConditionScript.refusal(of: text) { throw InvalidDefinition(path, reason) }
    return text
  }
}

extension PipelineStep {
  /// Whether the previous release could not run it.
  package var usesBranches: Bool { branch.condition != nil || branch.list != nil }
  package var isCondition: Bool { branch.isCondition }

  var conditionName: String { "\(name).if" }

  /// Puts a step for each condition before the step that has it, and marks the lists.
  static func addBranches(to written: [PipelineStep]) throws(InvalidDefinition) -> [PipelineStep] {
    guard written.contains(where: \.usesBranches) else { return written }
    let byName = Dictionary(written.map { ($0.name, $0) }) { first, _ in first }
    let lists = Set(written.compactMap { $0.branch.list?.step })
    var steps: [PipelineStep] = []
    for var step in written {
      if let list = step.branch.list.flatMap({ byName[$0.step] }) {
        let fault = list.items != nil ? "is an array" : list.fields["allow_failure"] == true ? "has allow_failure" : nil
        if let fault {
          throw InvalidDefinition(
            "steps.\(step.name).array", "\(quoted(list.name)) \(fault), so its output may not be one whole list")
        }
      }
      step.branch.isList = lists.contains(step.name)
      if let command = step.branch.condition {
        guard byName[step.conditionName] == nil else {
          throw InvalidDefinition(
            "steps.\(step.name).if", "runs as the step \(quoted(step.conditionName)), which exists; rename that")
        }
        var branch = StepBranch()
        (branch.isCondition, branch.skipWith) = (true, step.branch.skipWith)
        steps.append(PipelineStep(condition: command, of: step, branch))
        // The step is skipped with its condition.
        step.branch.skipWith = []
        step.after.append(step.conditionName)
      }
      steps.append(step)
    }
    return steps
  }

  /// Drops `skipWith` where a step in it is never skipped, so that such jobs cost no lookup.
  /// - Parameter steps: no step precedes one that it depends on.
  static func pruneSkips(_ steps: inout [PipelineStep]) {
    var skippable: Set<String> = []
    for (index, step) in steps.enumerated() {
      if !skippable.isSuperset(of: step.branch.skipWith) { steps[index].branch.skipWith = [] }
      if step.usesBranches || !steps[index].branch.skipWith.isEmpty { skippable.insert(step.name) }
    }
  }

  /// Adds the fields that tie the step's job to its conditions and lists.
  func addBranchFields(to job: inout JSONObject, in run: JobGraph.Run, _ links: PipelineLinks) {
    if isCondition {
      job = JSONObject(members: job.members.filter { StepBranch.sharedFields.contains($0.key) })
      // A task asks for its retries itself, which a script cannot.
      if job["retry_on"] == nil { for key in ["max_attempts", "backoff"] { job[key] = Optional.none } }
      (job["payload"], job["executor"]) = (fields["payload"], .string(ExecutorName.shell.rawValue))
      job["is_condition"] = true
    }
    if branch.isList { job["is_list"] = true }
    if branch.condition != nil { job["if_job"] = .string(run.id(of: conditionName)) }
    if let (step, maximum) = branch.list {
      job["item_from"] = ["job": .string(run.id(of: step)), "max": .int(Int64(maximum))]
    }
    if branch.skipWith.isEmpty { return }
    job["skip_with"] = JSON(strings: links.firstMembers(of: branch.skipWith).map { run.id(of: $0.text) })
  }
}
