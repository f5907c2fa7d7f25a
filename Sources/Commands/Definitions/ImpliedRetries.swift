import JSONRPC
import Supervisor

/// Finds the jobs of a file whose `retry_on` comes only from `retries`, so that it may replace another by accident.
struct ImpliedRetries {
  let report: FileReport
  /// The path of the pipeline, template or schedule.
  let path: String

  /// - Parameters:
  ///   - jobs: with the defaults of the file and the command, by their paths below the definition.
  ///   - finder: knows the runners.
  func warnings(about jobs: [(path: String, fields: JSONObject)], _ finder: SettingWarnings) -> [String] {
    func isWritten(in job: String) -> Bool { report.isWritten(FileTranslator.join(job, "retry_on")) }
    if isWritten(in: path) { return [] }
    var found: [(text: String, paths: [String])] = []
    for job in jobs where !isWritten(in: FileTranslator.join(path, job.path)) {
      guard let text = finder.replacedConditions(of: job.fields) else { continue }
      if let index = found.firstIndex(where: { $0.text == text }) {
        found[index].paths.append(job.path)
      } else {
        found.append((text, [job.path]))
      }
    }
    return found.map { text, paths in
      paths == ["job"]
        ? text : "\(paths.prefix(20).joined(separator: ", "))\(paths.count > 20 ? " and others" : ""): \(text)"
    }
  }
}
