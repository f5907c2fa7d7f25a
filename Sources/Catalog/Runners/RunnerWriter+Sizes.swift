import ExactText
import JSONRPC
import JobModel

// The runners of a queue execute each other's jobs, so they need equal `resources`.

extension RunnerWriter {
  /// Checks a change to one runner. A paused one may differ, so that several can be changed in turn.
  func requireEqualSize(_ name: RunnerName, queue: QueueName, _ overrides: RunnerOverrides) async throws(JSONRPCError) {
    guard !overrides.isPaused, let size = host.size(of: name, queue: queue, overrides: overrides) else { return }
    var others = host.sizedRunners
    if !size.isEmpty { others = await host.list }
    for other in others where other != name && host.queue(of: other) == queue && !host.catalog[other].isPaused {
      guard let theirs = host.size(of: other, queue: queue, overrides: host.catalog[other]), theirs != size else {
        continue
      }
      throw Self.conflict(name, Self.reason(other, theirs, advice: "pause both while you change them"))
    }
  }

  /// Checks the queues that `apply` changes.
  func requireEqualSizes(_ all: [RunnerDefinition], in queues: Set<QueueName>) throws(JSONRPCError) {
    let found = Self.unequalSize(among: all.filter { queues.contains($0.queue) }) {
      host.size(of: $0.runner, queue: $0.queue, overrides: $0.overrides)
    }
    if let (name, reason) = found { throw Self.conflict(name, reason) }
  }

  /// Returns the first runner whose size differs from another's in its queue. The reason continues its name.
  static func unequalSize(among runners: [RunnerDefinition], size: (RunnerDefinition) -> ResourceAmounts?)
    -> (runner: RunnerName, reason: String)?
  {
    var first: [QueueName: (runner: RunnerName, size: ResourceAmounts)] = [:]
    for value in runners.sorted(by: { $0.runner < $1.runner }) {
      guard let own = size(value) else { continue }
      if let other = first[value.queue], other.size != own {
        return (value.runner, reason(other.runner, other.size, advice: "change both"))
      }
      first[value.queue] = (value.runner, own)
    }
    return nil
  }

  private static func reason(_ other: RunnerName, _ size: ResourceAmounts, advice: String) -> String {
    "needs the same resources as \"\(other)\" (\(size)), whose queue it shares; use another queue, or \(advice)"
  }

  private static func conflict(_ name: RunnerName, _ reason: String) -> JSONRPCError {
    DefinitionKind.runner.conflict(ExactText(name.rawValue), reason)
  }
}
