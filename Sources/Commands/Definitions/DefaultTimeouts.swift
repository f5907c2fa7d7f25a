import ExactText
import JSONRPC
import Supervisor
import Terminal

/// Tells the author of a file which jobs a timeout will kill that the file does not mention.
enum DefaultTimeouts {
  /// - Parameters:
  ///   - changes: those of `config.apply`.
  ///   - runners: the entries of the file.
  static func report(_ changes: [JSON], runners: [JSON], on node: NodeConnection) async {
    var subjects: [ExactText: [String]] = [:]
    for change in changes where ["schedule", "template"].contains(change[cell: "kind"]) {
      for runner in Self.runners(in: change["after"]).subtracting(Self.runners(in: change["before"])) {
        subjects[runner, default: []].append(change.cells("kind", "name").joined(separator: " "))
      }
    }
    let written = Dictionary(runners.map { (ExactText($0[cell: "name"]), $0) }) { $1 }
    for (runner, names) in subjects.sorted(by: { $0.key < $1.key }) {
      guard let seconds = await limit(of: runner.rawValue, written: written[runner], on: node), seconds > 0 else {
        continue
      }
      let text =
        "\(listing(names, atMost: 5)): a job without a timeout is killed after "
        + "\(TimeoutText.text(seconds)), the default of runner \(runner.rawValue); change it with timeout"
      StandardStreams.error("note: \(text.printable())\n")
    }
  }

  /// The runners of a definition's jobs that have no timeout.
  private static func runners(in definition: JSON?) -> Set<ExactText> {
    let jobs = definition.map(AppliedFiles.jobs) ?? []
    return Set(
      jobs.filter { ($0.fields["timeout"]?.doubleValue ?? 0) == 0 }.map { ExactText($0.fields["runner"]?.cell ?? "") })
  }

  /// `nil` if the file states it, or if it is unknown.
  private static func limit(of runner: String, written: JSON?, on node: NodeConnection) async -> Double? {
    let field = "default_timeout_seconds"
    if written?[field] != nil { return nil }
    // Of the runners that a file may define, only `default` has settings in the configuration.
    guard written != nil, runner != RunnerName.fallback.rawValue else {
      return await node.lookUp("runner.get", name: runner)?[field]?.doubleValue
    }
    return RunnerSettings(name: .fallback, queue: QueueName(trusted: runner)).defaultTimeoutSeconds
  }
}
