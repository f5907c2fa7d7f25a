import JSONRPC
import JobFiles

/// The size of a template's jobs as JSON, which is known without expanding them.
struct RunSize: Sendable {
  static let maximumBytes = 16 << 20

  private(set) var jobs = 0
  /// How often the jobs name other jobs of the run.
  private var links = 0
  /// What does not depend on the caller.
  private var fixedBytes = 0

  init(_ work: Template.Work) {
    switch work {
    case .job(let fields): (jobs, fixedBytes) = (1, JSON.object(fields).serialized().count)
    case .steps(let steps):
      let counts = Dictionary(steps.map { ($0.name, $0.jobCount) }) { $1 }
      for step in steps {
        var bytes = JSON.object(step.fields).serialized().count + step.name.utf8.count
        for (directory, name) in step.after.map({ (directory: "", step: $0) }) + step.sources {
          let count = counts[name] ?? 0
          links += step.jobCount * count
          bytes += count * (directory.utf8.count + name.utf8.count)
        }
        jobs += step.jobCount
        fixedBytes += step.jobCount * bytes + JSON(strings: step.items?.map { $0.text } ?? []).serialized().count
      }
    }
  }

  /// Every job has a copy of the variables and the caller, and every reference to a job begins with the run's id.
  func bytes(with variables: JSONObject, id: String = "", caller: String = "") -> Int {
    let shared = JSON.object(variables).serialized().count + JSON.string(caller).serialized().count
    return fixedBytes + jobs * shared + (jobs + links) * id.utf8.count
  }

  /// Throws if a run would exceed the limit.
  /// - Parameter field: the input that the caller must shorten.
  func check(with variables: JSONObject, id: String = "", caller: String = "", field: String) throws(JSONRPCError) {
    let size = bytes(with: variables, id: id, caller: caller)
    if size <= Self.maximumBytes { return }
    throw .invalidField(
      field,
      "is too long: each of the \(jobs) jobs gets a copy, so the run would have \(size) bytes, "
        + "but the limit is \(Self.maximumBytes)")
  }
}
