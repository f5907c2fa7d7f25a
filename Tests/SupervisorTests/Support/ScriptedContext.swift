import EventLoop
import JobFixtures
import Logging
import TestKit

@testable import Execution
@testable import JobModel
@testable import Queueing
@testable import Registry
@testable import Runners

/// Runs a test on a loop of its own, with the context of a node `n` whose store does what the test says.
func withContext(
  by launcher: Launcher? = nil, _ body: @escaping @Sendable (RunnerContext, ScriptedStore) async throws -> Void
) async throws {
  let scratch = ScratchDirectory()
  try await withLoop { loop in
    let store = ScriptedStore(on: loop)
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let context = RunnerContext(
      loop: loop, store: store, executors: try Executors(),
      settings: JobSettings(node: NodeName(trusted: "n"), instance: "i"),
      processes: ProcessGuard(loop: loop, command: nil, logger: logger), launcher: try launcher ?? Launcher(),
      workspaces: try Workspaces(at: scratch.path, loop: loop, logger: logger), logger: logger)
    try await body(context, store)
  }
}

extension JobDependencies {
  /// Answers all lookups with `lookUp`.
  func use(_ lookUp: @escaping LookupResponder.Lookup) {
    let (responder, events) = (LookupResponder(loop: loop, lookUp: lookUp), lookups.events)
    Task.detached { await responder.answer(events) }
  }
}

extension RunnerContext {
  /// A new node without runners.
  var local: LocalNode { LocalNode(self, configured: []) }
}
