import Cluster
import ExactText
import JSONRPC
import JobModel

/// The template that a schedule runs, with the values that the schedule gives.
package struct ScheduledTemplate: Hashable, Sendable {
  /// What a schedule takes from the current template. It is not stored.
  struct Binding: Hashable, Sendable {
    let runner: RunnerName
    let runners: [RunnerName]
    let hasSteps: Bool
    let hasAlwaysStep: Bool

    init(_ template: Template) {
      (runner, runners, hasSteps) = (template.runner, template.runners, template.hasSteps)
      hasAlwaysStep = template.hasAlwaysStep
    }
  }

  package let name: TemplateName
  let values: [ExactText: ExactText]
  var binding: Binding?

  package var hasSteps: Bool { binding?.hasSteps == true }

  var params: JSONObject {
    JSONObject(
      members: values.sorted { $0.key < $1.key }.map { (key: $0.key.rawValue, value: .string($0.value.rawValue)) })
  }

  /// Why this template cannot be run with these values.
  package func problem(with template: Template?) -> String? {
    guard let template else { return "template \"\(name)\" does not exist" }
    do throws(JSONRPCError) { _ = try template.variables(for: Params(params, path: "params")) } catch {
      return error.fault.map { $0.0 + $0.1 } ?? error.message
    }
    return nil
  }

  /// Stands in for the job of a schedule. It has the runner and the caller of the runs, and is never submitted.
  func placeholder(for schedule: ScheduleName) -> Job {
    Job(
      id: JobID(trusted: schedule.rawValue), callerID: Schedule.caller(of: schedule),
      contextID: TemplateRun.context(of: name), payload: "template \(name)",
      runner: binding?.runner ?? RunnerName(trusted: ""), executor: .echo)
  }
}

extension ScheduledTemplate: WireValue {
  package func encode(into writer: inout WireWriter) {
    let sorted = values.sorted { $0.key < $1.key }
    writer.add(name)
    writer.add(sorted.map { $0.key.rawValue })
    writer.add(sorted.map { $0.value.rawValue })
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let name: TemplateName = try reader.value()
    let (keys, texts): ([String], [String]) = (try reader.value(), try reader.value())
    guard keys.count == texts.count else { throw MalformedWire("a parameter without a value") }
    self.init(name: name, values: Dictionary(zip(keys, texts).map { (ExactText($0), ExactText($1)) }) { $1 })
  }
}

extension Schedule {
  /// The default `caller_id` of a schedule's jobs.
  package static func caller(of name: ScheduleName) -> String { "schedule:\(name)" }

  /// Whether a run with steps waits for the earlier ones. A replaced run lasts until its `always` steps have ended.
  package var takesTurns: Bool { isSerial || overlap == .replace && template?.binding?.hasAlwaysStep == true }

  /// Whether a run with steps needs to wait neither for a time nor for other runs.
  package var startsImmediately: Bool { !takesTurns && jitterSeconds == 0 }

  /// The runners to which a key needs access.
  package var runners: [RunnerName] { template?.binding?.runners ?? [job.runner] }

  func bound(to binding: ScheduledTemplate.Binding?) -> Schedule {
    guard var template else { return self }
    template.binding = binding
    var schedule = self
    (schedule.template, schedule.job) = (template, template.placeholder(for: name))
    return schedule
  }

  /// Reports a template that the key may not access as not found.
  func bound(to found: Template?, _ access: any CatalogAccess) throws(JSONRPCError) -> Schedule {
    guard let template else { return self }
    guard let found, found.runners.allSatisfy(access.allows) else {
      throw .notFound("template", template.name.rawValue)
    }
    let schedule = bound(to: ScheduledTemplate.Binding(found))
    try access.require(schedule.job)
    return schedule
  }

  /// Returns the jobs of a firing.
  package func run(at time: Int64, of templates: TemplateDirectory) async throws(JSONRPCError) -> TemplateRun {
    guard let template else { return TemplateRun(root: job(at: time), steps: [], members: []) }
    guard let found = try await templates.runnable(template.name) else {
      throw .notFound("template", template.name.rawValue)
    }
    var run = try await found.expand(
      Self.id(of: name, at: time), given: Params(template.params, path: "params"), caller: Self.caller(of: name),
      trace: nil, options: RunOptions(scheduledTime: scheduledTime(time)))
    var plain = self
    plain.job = run.root
    // A closing job never starts, so a limit key cannot keep such runs apart.
    if found.hasSteps { plain.overlap = .allow }
    run.root = plain.job(at: time)
    return run
  }

  /// Throws if the schedule runs a template, and could not once that is replaced or, for `nil`, deleted.
  func requireIntact(with new: Template?) throws(JSONRPCError) {
    guard let template, let problem = template.problem(with: new) else { return }
    let reason =
      new == nil
      ? "is used by schedule \"\(name)\"; delete or change that first"
      : "would break schedule \"\(name)\": \(problem); change both in one apply, or the schedule first"
    throw DefinitionKind.template.conflict(ExactText(template.name.rawValue), reason)
  }
}

extension Params {
  /// Parses the fields `template` and `params`; `nil` for a schedule with a job. Another template keeps no values.
  func scheduledTemplate(over present: ScheduledTemplate?) throws(JSONRPCError) -> ScheduledTemplate? {
    let given: TemplateName? = try optionalName("template")
    let hasJob = optional("job") != nil
    if hasJob, given != nil { throw .invalidField(field("template"), "cannot be combined with job") }
    // An older client edits the job that it was shown, which would replace the template with its placeholder.
    if let present, optional("job")?["context_id"] == .string(TemplateRun.context(of: present.name)) {
      throw .invalidField(field("job"), "is defined by template \"\(present.name)\"; change the template instead")
    }
    guard !hasJob, let name = given ?? present?.name else {
      if optional("params") != nil { throw .invalidField(field("params"), "requires a template") }
      return nil
    }
    guard optional("params") != nil else {
      return ScheduledTemplate(name: name, values: name == present?.name ? present?.values ?? [:] : [:])
    }
    let entries = try params("params")
    guard entries.object.count <= Template.maximumParameters else {
      throw invalid("params", expected: "at most \(Template.maximumParameters) parameters")
    }
    var values: [ExactText: ExactText] = [:]
    for key in entries.object.keys { values[ExactText(key)] = ExactText(try entries.string(key)) }
    return ScheduledTemplate(name: name, values: values)
  }
}
