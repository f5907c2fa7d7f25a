import ExactText
import JSONRPC
import Terminal

/// The jobs of one definition. To a node they are ordinary jobs that share a `context_id`.
package enum JobGraph: Sendable {
  package typealias Item = (number: Int, text: String)

  /// One job, which has the id of its run.
  case job(JSONObject)
  case array([Item])
  /// No step precedes one that it depends on.
  case pipeline([PipelineStep])

  /// One submission of a graph.
  package struct Run: Sendable {
    /// What the ids begin with.
    package let prefix: String
    package let context: String

    package init(prefix: String, context: String?) { (self.prefix, self.context) = (prefix, context ?? prefix) }

    package func id(of name: String) -> String { name.isEmpty ? prefix : "\(prefix).\(name)" }
  }

  package struct Member: Sendable {
    /// What follows the run's prefix in the id.
    package let name: String
    package let step: String?
    let run: Run
    /// The members of an array share this storage.
    package var template: JSONObject
    let variables: JSONObject

    fileprivate init(_ template: JSONObject, in run: Run, step: String? = nil, item: Item? = nil) {
      var variables = JSONObject()
      if let step { variables["HERO_STEP"] = .string(step) }
      if let item {
        variables["HERO_INDEX"] = .string("\(item.number)")
        // The item of a computed array is not known yet.
        if template["item_from"] == nil { variables["HERO_ITEM"] = .string(item.text) }
      }
      var template = template
      if let item, template["item_from"] != nil {
        template.merge(["index": .int(Int64(item.number))], into: "item_from")
      }
      name = GraphPosition(step: step, index: item?.number).text
      (self.step, self.run, self.template, self.variables) = (step, run, template, variables)
    }

    /// Wraps a job that a node has expanded, or the fields of it that the node reported.
    package init(expanded job: JSONObject, step: String?, in run: Run) {
      let id = job["id"]?.stringValue ?? ""
      name = String(decoding: id.utf8.dropFirst(run.prefix.utf8.count + 1), as: UTF8.self)
      (self.step, self.run, template, variables) = (step, run, job, JSONObject())
    }

    package var id: String { run.id(of: name) }

    /// The job as `jobs.submit` and `Params.asJob` take it.
    package var job: JSONObject {
      var job = template
      (job["id"], job["context_id"]) = (.string(id), .string(run.context))
      if !variables.isEmpty { job.merge(variables, into: "env_vars") }
      return job
    }
  }

  /// They are submitted in one call.
  static let maximumSteps = 1000
  /// How many jobs a node accepts in `after`: all that a pipeline can have.
  package static let maximumDependencies = PipelineLinks.maximumJobs
  /// How many jobs a node accepts in `input_from`, and so in an array step.
  package static let maximumSources = 1000

  /// Parses the field `steps`, and puts them in order.
  package static func steps(_ json: JSON?) throws(InvalidDefinition) -> [PipelineStep] {
    guard let entries = json?.objectValue, (1...maximumSteps).contains(entries.count) else {
      throw InvalidDefinition("steps", "expected a mapping from names to 1 to \(maximumSteps) steps")
    }
    let defined = Set(entries.keys.map { ExactText($0) })
    var steps: [PipelineStep] = []
    var jobs = 0
    for (name, value) in entries.members {
      let step = try PipelineStep(name, value)
      if let unknown = step.dependencies.first(where: { !defined.contains(ExactText($0)) }) {
        let hint = didYouMean(unknown, among: entries.keys).map { "; \($0)" } ?? ""
        throw InvalidDefinition("steps.\(name)", "depends on the unknown step \(quoted(unknown))\(hint)")
      }
      steps.append(step)
      jobs += step.jobCount
      // This throws, before further arrays are expanded.
      if jobs > PipelineLinks.maximumJobs { try PipelineLinks(steps).check() }
    }
    steps = try PipelineStep.addBranches(to: steps)
    try PipelineStep.orderAlwaysLast(&steps)
    let order = DependencyOrder(steps.map { ($0.name, $0.dependencies) })
    guard order.blocked.isEmpty else {
      let names = order.blocked.map { steps[$0].name }.joined(separator: ", ")
      throw InvalidDefinition("steps", "a dependency cycle blocks \(names)")
    }
    try PipelineLinks(steps).check()
    steps = order.sorted.map { [steps] in steps[$0] }
    PipelineStep.pruneSkips(&steps)
    return steps
  }

  /// Returns the jobs of a run, in the order of submission.
  /// - Parameter defaults: the fields that all jobs have, unless a step sets them.
  package func expanded(as run: Run, over defaults: JSONObject) -> [Member] {
    switch self {
    case .job(let fields): return [Member(defaults.overridden(by: fields), in: run)]
    case .array(let items): return Self.members(defaults, for: items, in: run)
    case .pipeline(let steps):
      let links = PipelineLinks(steps)
      return steps.flatMap { step -> [Member] in
        let job = step.job(over: defaults, in: run, links)
        guard let items = step.items else { return [Member(job, in: run, step: step.name)] }
        return Self.members(job, for: items, in: run, step: step.name)
      }
    }
  }

  private static func members(_ job: JSONObject, for items: [Item], in run: Run, step: String? = nil) -> [Member] {
    var job = job
    if job["item_from"] == nil { job["array_size"] = .int(Int64(items.count)) }
    return items.map { Member(job, in: run, step: step, item: $0) }
  }
}
