import ExactText
import JSONRPC
import Terminal

/// Resolves the steps that a step names to their jobs.
struct PipelineLinks {
  private let steps: [PipelineStep]
  private let members: [String: [GraphPosition]]

  // Arrays multiply a short definition, and the result is submitted in one call.
  static let maximumJobs = 2000
  static let maximumLinks = 25_000
  private static let maximumBytes = 8 << 20

  init(_ steps: [PipelineStep]) {
    self.steps = steps
    members = Dictionary(steps.map { ($0.name, $0.members) }) { first, _ in first }
  }

  func after(_ step: PipelineStep) -> [GraphPosition] { step.after.flatMap { members[$0] ?? [] } }

  /// The first member of an array stands for all.
  func firstMembers(of steps: [String]) -> [GraphPosition] { steps.compactMap { members[$0]?.first } }

  func sources(of step: PipelineStep) -> [(directory: String, member: GraphPosition)] {
    step.sources.flatMap { source -> [(directory: String, member: GraphPosition)] in
      let jobs = members[source.step] ?? []
      let directories = GraphPosition.directories(
        for: jobs.map { GraphPosition(index: $0.index) }, named: source.directory)
      return zip(directories, jobs).map { ($0, $1) }
    }
  }

  /// Refuses arrays, conditions and `always` steps that make the pipeline too large or its names ambiguous.
  func check() throws(InvalidDefinition) {
    guard steps.contains(where: { $0.items != nil || $0.isAlways || $0.isCondition }) else { return }
    var owners: [String: String] = [:]
    var (links, bytes) = (0, 0)
    for step in steps {
      let (path, jobs) = ("steps.\(step.name)", members[step.name] ?? [])
      for job in jobs {
        guard let other = owners.updateValue(step.name, forKey: job.text) else { continue }
        throw InvalidDefinition(path, "step \(quoted(other)) also has a job named \(quoted(job.text)); rename one")
      }
      func count(_ names: some Sequence<String>) -> Int { names.reduce(0) { $0 + (members[$1]?.count ?? 0) } }
      let sourceCount = count(step.sources.map(\.step))
      let dependencies = max(count(Set(step.dependencies)), count(step.after), sourceCount)
      links += jobs.count * dependencies
      if step.items != nil { bytes += jobs.count * JSON.object(step.fields).text.utf8.count }
      let limits: [(count: Int, maximum: Int, subject: String)] = [
        (owners.count, Self.maximumJobs, "jobs in a pipeline"),
        (
          dependencies, JobGraph.maximumDependencies,
          "dependencies of a job" + (step.isAlways ? "; always waits for all others" : "")
        ),
        (sourceCount, JobGraph.maximumSources, "dependencies in input_from"),
        (links, Self.maximumLinks, "dependencies in a pipeline; put a single step between two arrays"),
        (bytes, Self.maximumBytes, "bytes in the jobs of array steps"),
      ]
      if let limit = limits.first(where: { $0.count > $0.maximum }) {
        throw InvalidDefinition(path, "\(limit.count) exceeds the limit of \(limit.maximum) \(limit.subject)")
      }
      var directories: [ExactText: GraphPosition] = [:]
      for (directory, member) in sources(of: step) {
        guard let other = directories.updateValue(member, forKey: ExactText(directory)), other != member else {
          continue
        }
        throw InvalidDefinition("\(path).input_from", "two jobs would share the directory \(quoted(directory))")
      }
    }
  }
}
