import Cluster
import Distributed

extension NodeSupervisor {
  /// Direct dispatch for the distributed functions that forwarded client requests use most.
  public static let frequentFunctions = FrequentFunctions([
    "Supervisor.NodeSupervisor.summary(_:)": function { try await $0.summary($1) },
    "Supervisor.NodeSupervisor.summaries(_:)": function { try await $0.summaries($1) },
    "Supervisor.NodeSupervisor.run(_:)": function { try await $0.run($1) },
  ])

  /// Wraps a call with one argument in a function that decodes that argument first.
  private static func function<Argument: WireValue, Value: WireValue>(
    _ call: @escaping @Sendable (NodeSupervisor, Argument) async throws -> Value
  ) -> FrequentFunctions.Function {
    { actor, arguments in
      guard let node = actor as? NodeSupervisor else {
        throw MalformedWire("a call target that is not a NodeSupervisor")
      }
      return try await call(node, try arguments.value())
    }
  }
}
