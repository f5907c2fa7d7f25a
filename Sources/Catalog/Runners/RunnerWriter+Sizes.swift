import JSONRPC
import JobModel

// The runners of a queue execute each other's jobs, so they need equal `resources`.

extension RunnerWriter {
  /// Checks a change to one runner. A paused one may differ, so that several can be changed in turn.
  func requireEqualSize(_ name: RunnerName, queue: QueueName, _ overrides: RunnerOverrides) async throws(JSONRPCError) {
    guard !overrides.isPaused, let size = host.size(of: name, queue: queue, overrides: overrides) else { return }
    var others = host.sizedRunners
    if !size.isEmpty { others = await host.list }
    for other in others where other != name && host.queue(of: other) == queue && !host.overrides[other].isPaused {
      guard let theirs = host.size(of: other, queue: queue, overrides: host.overrides[other]), theirs != size else {
        continue
      }
      throw Self.unequal(name, other, theirs, advice: "use another queue, or pause both while you change them")
    }
  }

  /// Checks the queues that `apply` changes.
  func requireEqualSizes(_ all: [RunnerDefinition], in queues: Set<QueueName>) throws(JSONRPCError) {
    var first: [QueueName: (runner: RunnerName, size: ResourceAmounts)] = [:]
    for value in all.filter({ queues.contains($0.queue) }).sorted(by: { $0.runner < $1.runner }) {
      guard let size = host.size(of: value.runner, queue: value.queue, overrides: value.overrides) else { continue }
      if let other = first[value.queue], other.size != size {
        throw Self.unequal(value.runner, other.runner, other.size, advice: "use another queue, or change both")
      }
      first[value.queue] = (value.runner, size)
    }
  }

  private static func unequal(_ name: RunnerName, _ other: RunnerName, _ size: ResourceAmounts, advice: String)
    -> JSONRPCError
  {
    .conflict(
      "The runner \"\(name)\" needs the same resources as \"\(other)\" (\(size)), whose queue it shares; \(advice)",
      data: ["runner": .string(name.rawValue)])
  }
}
