import EventLoop
import ExactText
import JSONRPC
import JobModel
import TLS

/// The jobs of one run of a template. They are complete copies, and the same arguments always give the same jobs.
package struct TemplateRun: Sendable {
  /// The job with the run's id: its only job, or its closing job.
  package internal(set) var root: Job
  /// In the order of their dependencies; none if the template is a single job.
  package var steps: [Job]
  /// The steps or the only job, as they were expanded.
  package let members: [JobGraph.Member]

  package var jobs: [Job] { steps + [root] }

  /// The `context_id` of the roots of a template's runs, by which they are listed.
  package static func context(of name: TemplateName) -> String { "template:\(name)" }
}

extension Template {
  var hasSteps: Bool { if case .steps = work { true } else { false } }

  /// Checks the values of the parameters, and returns the jobs. A large run is expanded off the loop.
  package func expand(_ id: JobID, given: Params, caller: String, trace: TraceContext?, options: RunOptions)
    async throws(JSONRPCError) -> TemplateRun
  {
    let values = try variables(for: given)
    if options.scheduledTime == nil, let name = datedVariable {
      throw .invalidField("params.scheduled_at", "is required, because template \"\(self.name)\" uses $\(name)")
    }
    if size.jobs <= 16, options.after.count <= 16, size.bytes(with: values, id: id.rawValue, caller: caller) <= 16_384 {
      return try run(id, variables: values, caller: caller, trace: trace, options: options)
    }
    return try await SideThreads.requests.run { () throws(JSONRPCError) in
      try run(id, variables: values, caller: caller, trace: trace, options: options)
    }
  }

  func run(_ id: JobID, variables: JSONObject, caller: String, trace: TraceContext?, options: RunOptions)
    throws(JSONRPCError) -> TemplateRun
  {
    try size.check(with: variables, caller: caller, field: "params.caller_id")
    try size.check(with: variables, id: id.rawValue, caller: caller, field: "params.id")
    let shared: JSONObject = ["env_vars": .object(variables)]
    let (defaults, context) = (shared.withJobDefaults(caller: caller), TemplateRun.context(of: name))
    var members = graph.expanded(
      as: JobGraph.Run(prefix: id.rawValue, context: hasSteps ? nil : context), over: defaults)
    try options.apply(to: &members, of: id)
    let mark = RunMark(template: key, run: id, role: hasSteps ? .step : .job, generation: generation)
    let readable = Set(runners)
    var (jobs, digests): ([Job], [UInt8]) = ([], [])
    for (index, member) in members.enumerated() {
      guard member.id.utf8.count <= JobID.maximumBytes else {
        throw .invalidField(
          "params.id", "is too long: with \".\(member.name)\" it may have \(JobID.maximumBytes) bytes")
      }
      var fields = member.job
      let job = try Params(fields, path: member.step.map { "steps.\($0)" } ?? "job").asJob(defaults: hasDefaults)
        .dated(options.scheduledTime)
      // The digest lacks the time, so that it tells only whether the definition has changed.
      for name in [ScheduledTime.variable, ScheduledTime.dateVariable] where options.scheduledTime != nil {
        guard let value = job.environment[name] else { continue }
        members[index].template.merge([name.rawValue: .string(value)], into: "env_vars")
      }
      let marked = job.reading(from: readable).changingOptions { ($0.runMark, $0.trace) = (mark, trace) }
      let release = hasSteps && job.executor != .task ? releases[job.runner] : nil
      jobs.append(release == nil ? marked : marked.with(release: release))
      // A node of version 0.5.0 must get the same digest for the same run.
      fields["array_size"] = Optional.none
      digests += SHA256.digest(JSON.object(fields).serialized())
    }
    guard hasSteps else { return TemplateRun(root: jobs[0], steps: [], members: members) }

    var fields = defaults
    (fields["id"], fields["context_id"]) = (.string(id.rawValue), .string(context))
    (fields["runner"], fields["payload"]) = (.string(runner.rawValue), .string("template \(name)"))
    fields["executor"] = .string(ExecutorName.echo.rawValue)
    let digest = SHA256.digest(digests).prefix(16).hexadecimal
    let closing = try Params(fields, path: "params").asJob().dated(options.scheduledTime).changingOptions {
      ($0.after, $0.onFailure, $0.trace) = (jobs.map(\.id), .run, trace)
      $0.runMark = RunMark(template: key, run: id, role: .closing, digest: digest, generation: generation)
    }
    return TemplateRun(root: closing, steps: jobs, members: members)
  }
}

extension Job {
  package func changingOptions(_ change: (inout JobOptions) -> Void) -> Job {
    var options = options ?? JobOptions()
    change(&options)
    return with(options: options)
  }
}
