import Cluster
import Gossip

/// One step of an export at one node.
package struct ExportCall: WireValue {
  package enum Step: String, CaseIterable, WireValue {
    /// Returns the next bytes of the file, at the node that assembles it.
    case read
    /// The steps at each node that contributes its store, in this order.
    case open, suspend, resume, describe, settle, files, jobs, output, webhooks, keep, close
  }

  package typealias Handler = @Sendable (ExportCall) async throws(SupervisorError) -> any WireValue

  package let step: Step
  /// The export's random id.
  package let export: UInt64
  private let argument: WireBytes

  package init(_ step: Step, of export: UInt64, _ argument: any WireValue = false) {
    self.step = step
    self.export = export
    self.argument = WireBytes(argument.wireBytes)
  }

  /// Decodes the argument, whose type depends on the step.
  package func value<Value: WireValue>() throws(SupervisorError) -> Value { try argument.decoded() }

  package func encode(into writer: inout WireWriter) {
    writer.add(step)
    writer.add(export)
    writer.add(argument)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    step = try reader.value()
    export = try reader.value()
    argument = try reader.value()
  }
}

/// Two values in one argument or result.
package struct WirePair<First: WireValue, Second: WireValue>: WireValue {
  package let first: First
  package let second: Second

  package init(_ first: First, _ second: Second) { (self.first, self.second) = (first, second) }

  package func encode(into writer: inout WireWriter) {
    writer.add(first)
    writer.add(second)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(try reader.value(), try reader.value())
  }
}

/// Consecutive bytes of an export file.
package struct ExportChunk: WireValue {
  package let text: String
  package let isLast: Bool
  /// How many have been read from the stores so far.
  package let jobs, runners: Int

  package init(text: String, isLast: Bool, jobs: Int, runners: Int) {
    (self.text, self.isLast, self.jobs, self.runners) = (text, isLast, jobs, runners)
  }

  package func encode(into writer: inout WireWriter) {
    writer.add(text)
    writer.add(isLast)
    writer.add(jobs)
    writer.add(runners)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      text: try reader.value(), isLast: try reader.value(), jobs: try reader.value(), runners: try reader.value())
  }
}

/// Routes the calls of an export. The stores are read outside of this target (docs/internals/export.md).
package actor ClusterExport: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let routing: any JobRouting
  private nonisolated let handlers: TransferHandlers

  package init(_ core: NodeCore, _ router: Router, _ routing: any JobRouting, _ handlers: TransferHandlers) {
    self.core = core
    self.router = router
    self.routing = routing
    self.handlers = handlers
  }

  /// Installs the handler of this node's export calls.
  package func provideExports(by handler: @escaping ExportCall.Handler) async {
    await handlers.provideExports(by: handler)
  }

  /// The nodes whose stores together hold all data, sorted by name.
  /// - Throws: if one of them is down, or if this node does not know them yet.
  package func exportingNodes() throws(SupervisorError) -> [NodeName] {
    if routing.storeHasAllJobs { return [node] }
    guard core.lifecycle.phase >= .open else { throw .joining }
    let absent = view.ownership.absent.sorted()
    guard absent.isEmpty else {
      let names = absent.map(\.rawValue).joined(separator: ", ")
      throw .ownerUnreachable(absent, "the export would lack the data of \(names); start or forget each missing node")
    }
    return ([node] + view.ownership.peers).sorted()
  }

  /// Carries out a step at a node, which may be this one.
  package func perform<Value: WireValue>(
    _ call: ExportCall, at node: NodeName, within limit: Duration = .seconds(60)
  ) async throws(SupervisorError) -> Value {
    let result = try await router.ask(node, within: limit, "its part of the export") {
      try await $0.call(Calls.export, call)
    }
    return try result.decoded()
  }

  /// Begins an export on this node, or continues one on the node that its cursor names.
  /// - Returns: the next bytes, and the cursor after them unless they are the last.
  package func export(
    after cursor: String?, maximumBytes: Int
  ) async throws(SupervisorError) -> (chunk: ExportChunk, cursor: String?) {
    var (id, offset, assembler) = (UInt64.random(in: 0...(.max)), 0, node)
    if let cursor {
      let fields = cursor.fields(separatedBy: ":", maxSplits: 2)
      guard fields.count == 3, let export = UInt64(fields[0]), let position = Int(fields[1]), position > 0,
        let name = try? NodeName(fields[2])
      else { throw .store(.invalidCursor(cursor)) }
      (id, offset, assembler) = (export, position, name)
    }
    let chunk: ExportChunk = try await perform(ExportCall(.read, of: id, WirePair(offset, maximumBytes)), at: assembler)
    return (chunk, chunk.isLast ? nil : "\(id):\(offset + chunk.text.utf8.count):\(assembler)")
  }
}

extension WireBytes {
  fileprivate func decoded<Value: WireValue>() throws(SupervisorError) -> Value {
    do throws(MalformedWire) { return try Value(wireBytes: bytes) } catch {
      throw .nodeUnavailable(nil, "a message of the export is malformed: \(error.reason)")
    }
  }
}
