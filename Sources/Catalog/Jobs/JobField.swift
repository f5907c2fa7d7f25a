import ExactText
import JSONRPC
import JobModel

/// A field of a job, as users write it in submissions, schedules and the steps of pipelines.
package struct JobField: Sendable {
  /// Where a field is allowed besides a submission.
  package enum Context: String, Sendable {
    case schedule, step
    /// The top level of a pipeline file, which sets it for all steps.
    case pipeline
  }

  /// The exceptions to how an option is treated.
  package enum Trait: Sendable {
    /// It describes one submission, so a copy of the job does not have it.
    case notCopied
    /// It is no use to people, so only the API returns it.
    case notShown
    /// It decides only when, where or how often the job runs, so a completed job stays valid if it changes.
    case keepsResult
  }

  /// What a value in a YAML file becomes.
  package enum Form: Sendable {
    case text, number, flag
    /// A mapping whose keys the user chooses. A step's entries add to those of its pipeline.
    case names
  }

  package let name: String
  package private(set) var form = Form.text
  package private(set) var contexts: [Context] = [.schedule, .step, .pipeline]
  private(set) var traits: [Trait] = []
  /// Stands in for an omitted field, except in the contract's methods.
  package private(set) var defaultValue: JSON?
  private(set) var parse: (@Sendable (Params, String, inout JobOptions) throws(JSONRPCError) -> Void)?
  fileprivate var show: (@Sendable (JobOptions) -> JSON?)?
  /// Sets the option to its value in other options.
  private(set) var assign: (@Sendable (inout JobOptions, JobOptions) -> Void)?

  package var isShown: Bool { !traits.contains(.notShown) }
  var affectsResult: Bool { !traits.contains(.keepsResult) }

  /// Its entry in the result of `node.features`.
  package var json: JSON {
    [
      "name": .string(name), "is_copied": .bool(!traits.contains(.notCopied)), "is_shown": .bool(isShown),
      "affects_result": .bool(affectsResult), "contexts": JSON(strings: contexts.map(\.rawValue)),
    ]
  }

  package static let all = contract + options

  /// The contract's `Job`, which never changes. Every job has these fields, so `asJob` parses them directly.
  package static let contract = [
    JobField(name: "id", contexts: []),
    JobField(name: "runner"),
    JobField(name: "payload", contexts: [.schedule, .step]),
    JobField(name: "executor", defaultValue: "shell"),
    JobField(name: "timeout", form: .number, defaultValue: 0),
    JobField(name: "env_vars", form: .names, defaultValue: .object([:])),
    JobField(name: "caller_id", defaultValue: ""),
    JobField(name: "context_id", contexts: [.schedule], defaultValue: ""),
    JobField(name: "created_at", contexts: [], defaultValue: ""),
    JobField(name: "updated_at", contexts: [], defaultValue: ""),
  ]

  /// The optional fields, in the order in which they are shown.
  package static let options: [JobField] = [
    JobField(name: "priority", form: .number, traits: [.keepsResult])
      .option(\.priority, Params.priority) { .int(Int64($0)) },
    JobField(name: "run_at", contexts: [.step, .pipeline], traits: [.notCopied, .keepsResult])
      .option(\.runAt, Params.time) { JSON.time($0) },
    JobField(name: "start_before", contexts: [.step, .pipeline], traits: [.notCopied, .keepsResult])
      .option(\.startBefore, Params.time) { JSON.time($0) },
    JobField(name: "after", contexts: [.step]).option(\.after, Params.jobIDs) { JSON(strings: $0.map(\.rawValue)) },
    JobField(name: "on_failure", contexts: [.step], traits: [.keepsResult])
      .option(\.onFailure, Params.dependencyPolicy) { .string($0.rawValue) },
    JobField(name: "strict", form: .flag).option(\.rules.strict, Params.statedRule) { $0.map { .bool($0) } },
    JobField(name: "always", contexts: [.step]).rule(\.rules.always),
    JobField(name: "allow_failure", contexts: [.step]).rule(\.rules.allowsFailure),
    JobField(name: "is_condition", contexts: []).rule(\.rules.isCondition),
    JobField(name: "is_list", contexts: [], traits: [.keepsResult]).rule(\.rules.isList),
    JobField(name: "if_job", contexts: []).option(\.branch.condition, Params.conditionJob) {
      $0.map { .string($0.rawValue) }
    },
    JobField(name: "skip_with", contexts: [.step]).option(\.branch.skipWith, Params.jobIDs) {
      JSON(strings: $0.map(\.rawValue))
    },
    JobField(name: "item_from", contexts: []).option(\.branch.itemFrom, Params.itemSource) { $0?.json },
    JobField(name: "wait_for").option(\.waitFor, Params.waitFor) { $0.map { .string($0.rawValue) } },
    JobField(name: "array_size", form: .number, contexts: [], traits: [.notCopied, .notShown, .keepsResult])
      .option(\.arraySize, Params.arraySize) { $0.map { .int(Int64($0)) } },
    JobField(name: "limit", traits: [.keepsResult]).option(\.limit, Params.concurrencyLimit) { $0?.json },
    JobField(name: "unique", contexts: [.schedule, .step], traits: [.keepsResult])
      .option(\.unique, Params.uniqueKey) { $0?.json },
    JobField(name: "traceparent", contexts: [], traits: [.notCopied, .notShown, .keepsResult])
      .option(\.trace, Params.traceContext) { $0.map { .string($0.text) } },
    JobField(name: "max_attempts", form: .number, traits: [.keepsResult])
      .option(\.retry.maxAttempts, Params.attemptLimit) { $0.map { .int(Int64($0)) } },
    JobField(name: "retry_on", form: .number, traits: [.keepsResult])
      .option(\.retry.conditions, Params.retryConditions) { $0?.json },
    JobField(name: "backoff", traits: [.keepsResult]).option(\.retry.backoff, Params.backoff) { $0?.json },
    JobField(name: "resources", form: .names, traits: [.keepsResult])
      .option(\.resources, Params.jobResources) { $0.json },
    JobField(name: "require")
      .option(\.required, Params.requiredLabels) { JSON(strings: $0.map(\.text)) },
    JobField(name: "directory").option(\.directory, Params.directory) { $0.map { .string($0) } },
    JobField(name: "stdin", contexts: [.step, .pipeline]).attachment(\.attachments.stdin, Params.fileSet),
    JobField(name: "inputs", contexts: [.step, .pipeline]).attachment(\.attachments.inputs, Params.fileSet),
    JobField(name: "args").attachment(\.attachments.arguments, Params.arguments),
    JobField(name: "artifacts").attachment(\.attachments.artifacts, Params.artifactPaths),
    JobField(name: "input_from", form: .names, contexts: [.step])
      .attachment(\.attachments.inputFrom, Params.inputSources),
    JobField(name: "secret_env", form: .names).attachment(\.attachments.secretEnvironment, Params.secretVariables),
  ]

  package static func names(in context: Context) -> [String] {
    all.filter { $0.contexts.contains(context) }.map(\.name)
  }
  package static func names(of form: Form) -> Set<String> { Set(all.filter { $0.form == form }.map(\.name)) }

  private static let mappings = Array(names(of: .names))

  /// Whether a field is a mapping that is written as other languages write an empty one: `null` in Go, `[]` in PHP.
  static func isEmptyMapping(_ value: JSON, of key: String) -> Bool {
    (value.isNull || value.arrayValue?.isEmpty == true) && mappings.containsExactly(key)
  }

  private typealias Parser<Value> = @Sendable (Params) -> (String) throws(JSONRPCError) -> Value

  /// Binds the field to a property. The property's initial value is its default, which is not shown.
  private func option<Value: Equatable & Sendable>(
    _ property: any WritableKeyPath<JobOptions, Value> & Sendable, _ parser: @escaping Parser<Value>,
    printer: @escaping @Sendable (Value) -> JSON?
  ) -> JobField {
    var field = self
    let initial = JobOptions.plain[keyPath: property]
    field.parse = { (job, name, options) throws(JSONRPCError) in options[keyPath: property] = try parser(job)(name) }
    field.show = { $0[keyPath: property] == initial ? Optional.none : printer($0[keyPath: property]) }
    field.assign = { $0[keyPath: property] = $1[keyPath: property] }
    return field
  }

  /// Like `option`, for one of the `StepRules`.
  private func rule(_ property: any WritableKeyPath<JobOptions, Bool> & Sendable) -> JobField {
    var field = option(property, Params.stepRule) { .bool($0) }
    field.form = .flag
    return field
  }

  /// Like `option`, for a field that is shown as its column stores it.
  private func attachment<Value: Equatable & Sendable>(
    _ property: any WritableKeyPath<JobOptions, Value> & Sendable, _ parser: @escaping Parser<Value>
  ) -> JobField {
    option(property, parser) { [name] value in
      var options = JobOptions()
      options[keyPath: property] = value
      return JSONObject(members: options.attachments.members)[name]
    }
  }
}

extension JobOptions {
  /// The options that were set, as `job.get` shows them.
  package var members: [(key: String, value: JSON)] {
    JobField.options.compactMap { field in field.show?(self).map { (field.name, $0) } }
  }
}

extension JSONObject {
  /// Replaces the empty mappings of a job that `JobField.isEmptyMapping` recognises.
  func withEmptyMappings() -> JSONObject {
    var job = self
    for (key, value) in members where JobField.isEmptyMapping(value, of: key) {
      job[key] = key == "env_vars" ? .object([:]) : .null
    }
    return job
  }

  /// Adds the fields of a job that have a default, and are omitted or null.
  /// - Parameter caller: replaces the default of `caller_id`.
  package func withJobDefaults(caller: String?) -> JSONObject {
    var job = withEmptyMappings()
    if let caller, job["caller_id"]?.isNull != false { job["caller_id"] = .string(caller) }
    for field in JobField.contract {
      if let value = field.defaultValue, job[field.name]?.isNull != false { job[field.name] = value }
    }
    return job
  }
}
