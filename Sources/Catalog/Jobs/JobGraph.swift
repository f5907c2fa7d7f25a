import JSONRPC
import Terminal

/// Several jobs that are defined together. To a node they are ordinary jobs that share a `context_id`.
package enum JobGraph: Sendable {
  case array([(number: Int, text: String)])
  /// No step precedes one that it depends on.
  case pipeline([PipelineStep])

  /// One submission of a graph.
  package struct Run: Sendable {
    /// What the ids begin with.
    package let prefix: String
    package let context: String

    package init(prefix: String, context: String?) { (self.prefix, self.context) = (prefix, context ?? prefix) }

    package func id(of name: String) -> String { "\(prefix).\(name)" }
  }

  package struct Member: Sendable {
    /// The index or the step's name.
    package let name: String
    let run: Run
    /// The members of an array share this storage.
    package let template: JSONObject
    let variables: JSONObject

    package var id: String { run.id(of: name) }

    /// The job as `jobs.submit` and `Params.asJob` take it.
    package var job: JSONObject {
      var job = template
      (job["id"], job["context_id"]) = (.string(id), .string(run.context))
      job.merge(variables, into: "env_vars")
      return job
    }
  }

  /// They are submitted in one call.
  private static let maximumSteps = 1000

  /// Parses the field `steps`, and puts them in order.
  package static func steps(_ json: JSON?) throws(InvalidDefinition) -> [PipelineStep] {
    guard let entries = json?.objectValue, (1...maximumSteps).contains(entries.count) else {
      throw InvalidDefinition("steps", "expected a mapping from names to 1 to \(maximumSteps) steps")
    }
    var steps: [PipelineStep] = []
    for (name, value) in entries.members {
      let step = try PipelineStep(name, value)
      if let unknown = step.dependencies.first(where: { entries[$0] == nil }) {
        let hint = didYouMean(unknown, among: entries.keys).map { "; \($0)" } ?? ""
        throw InvalidDefinition("steps.\(name)", "depends on the unknown step \(quoted(unknown))\(hint)")
      }
      steps.append(step)
    }
    let order = DependencyOrder(steps.map { ($0.name, $0.dependencies) })
    guard order.blocked.isEmpty else {
      let names = order.blocked.map { steps[$0].name }.joined(separator: ", ")
      throw InvalidDefinition("steps", "a dependency cycle blocks \(names)")
    }
    return order.sorted.map { steps[$0] }
  }

  /// Returns the jobs of a run, in the order of submission.
  /// - Parameter defaults: the fields that all jobs have, unless a step sets them.
  package func expanded(as run: Run, over defaults: JSONObject) -> [Member] {
    switch self {
    case .array(let items):
      items.map { index, item in
        let variables: JSONObject = ["HERO_INDEX": .string("\(index)"), "HERO_ITEM": .string(item)]
        return Member(name: "\(index)", run: run, template: defaults, variables: variables)
      }
    case .pipeline(let steps):
      steps.map {
        Member(
          name: $0.name, run: run, template: $0.job(over: defaults, in: run), variables: ["HERO_STEP": .string($0.name)]
        )
      }
    }
  }
}
