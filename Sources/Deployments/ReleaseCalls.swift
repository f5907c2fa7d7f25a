import Cluster

// The peer calls about runners' releases.

extension Calls {
  /// Asks a runner's owner to replace the body of its `Deployment` if that is still the first one, and returns the body
  /// afterwards. An empty one stands for no record.
  static let swapDeployment = Call<(RunnerName, WireBytes, WireBytes), WireBytes>("releases.swap")
  /// The text is the id of a plan.
  static let codeProgress = Call<(RunnerName, String), CodeProgress>("releases.progress")
  /// Returns those of the trees that were damaged, and are built again.
  static let checkTrees = Call<[String], [String]>("releases.checkTrees")
  package static let hasTree = Call<String, Bool>("releases.hasTree")
}

extension CallTable {
  package mutating func serveReleases(_ records: DeploymentRecords, _ code: CodeKeeper) {
    serve(Calls.swapDeployment) { runner, expected, new in
      WireBytes(try await records.swap(of: runner, expected.bytes, for: new.bytes))
    }
    serve(Calls.codeProgress) { runner, plan in await code.progress(of: runner, in: plan) }
    serve(Calls.checkTrees) { trees in await code.damaged(among: trees) }
    serve(Calls.hasTree) { tree in code.local.trees.isReady(tree) }
  }
}

/// How far one node is with the tree of a deployment.
package struct CodeProgress: Equatable, Sendable {
  package enum State: String, Sendable {
    /// It has not begun yet, or does not respond.
    case waiting
    case preparing, ready, failed
    /// It lacks the runner's labels.
    case ineligible
    /// It is down, drained or behind, and catches up later.
    case absent
  }

  package let node: NodeName
  package let state: State
  package let error: String?

  package init(node: NodeName, state: State, error: String? = nil) {
    (self.node, self.state, self.error) = (node, state, error)
  }

  /// Whether a deployment waits for this node.
  var counts: Bool { state != .absent && state != .ineligible }
}

extension CodeProgress: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: node, state.rawValue, error) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let (node, name, error): (NodeName, String, String?) = try reader.values()
    self.init(node: node, state: State(rawValue: name) ?? .waiting, error: error)
    // A later version may add fields.
    while reader.remaining > 0 { _ = try reader.integer(UInt8.self) }
  }
}
