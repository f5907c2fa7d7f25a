import Cluster

// The messages between the owner of a runner with `workers: "cluster"` and the nodes that execute its jobs.

/// What a node can execute.
package struct ExecutingNode: WireValue {
  let run: NodeRun
  let labels: [String]
  /// The executors that any runner may use there.
  let executors: [ExecutorName]
  /// The withheld executors that its own configuration grants to runners.
  let granted: [RunnerName: [ExecutorName]]

  package func executors(for runner: RunnerName) -> Set<ExecutorName> { Set(executors + (granted[runner] ?? [])) }
}

extension ExecutingNode {
  package func encode(into writer: inout WireWriter) {
    let grants = granted.sorted { $0.key < $1.key }
    writer.add(run)
    writer.add(labels)
    writer.add(executors)
    writer.add(grants.map(\.key))
    writer.add(grants.map(\.value))
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (run, labels, executors) = (try reader.value(), try reader.value(), try reader.value())
    let (runners, names): ([RunnerName], [[ExecutorName]]) = (try reader.value(), try reader.value())
    granted = Dictionary(zip(runners, names), uniquingKeysWith: { $1 })
  }
}

/// A node's request for jobs for which it has reserved slots.
struct WorkOrder: WireValue {
  /// The most jobs in one response, which bounds its size.
  static let maximum = 16

  let node: ExecutingNode
  let runner: RunnerName
  let count: Int
}

extension WorkOrder {
  func encode(into writer: inout WireWriter) {
    writer.add(node)
    writer.add(runner)
    writer.add(count)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (node, runner, count) = (try reader.value(), try reader.value(), try reader.value())
    guard count > 0 else { throw MalformedWire("an order for no jobs") }
  }
}

/// A runner that has jobs of these sizes for a node. No sizes withdraw an earlier offer.
struct RunnerOffer: WireValue {
  let runner: RunnerName
  let offer: SizeOffer
}

extension RunnerOffer {
  func encode(into writer: inout WireWriter) { writer.add(each: runner, offer) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (runner, offer) = try reader.values()
  }
}

/// The response to an order that leaves the owner a choice of sizes.
struct WorkDelivery: WireValue {
  var jobs: [LeasedJob] = []
  /// The runner's `resources`, which each job holds at least.
  var floor = ResourceAmounts()
  /// What the runner offers now.
  var offer = SizeOffer()

  var sizes: [ResourceAmounts] { jobs.map { floor.union($0.record.job.options?.resources ?? ResourceAmounts()) } }
}

extension WorkDelivery {
  func encode(into writer: inout WireWriter) { writer.add(each: jobs, floor, offer) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (jobs, floor, offer) = try reader.values()
  }
}
