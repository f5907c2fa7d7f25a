import Cluster
import JobModel

/// What nodes have noted about the place of a `one` service. Users' calls never write it.
package struct ServiceSite: Hashable, Sendable {
  package let serviceID: Int
  /// The node that last got the right to start it under a pin, or whose `directory` has its latest data.
  package private(set) var node: NodeName?
  /// The pin under which it got that right, after all former nodes had confirmed their stop.
  private(set) var pinID = 0
  package private(set) var movedFrom: NodeName?
  /// The nodes on which it kept failing while its runner had the epoch `epoch`.
  private var failedNodes: [NodeName] = []
  private var epoch: UInt64 = 0

  /// A program that fails on this many nodes is itself at fault.
  private static let mostTries = 3

  package init(serviceID: Int) { self.serviceID = serviceID }

  package mutating func noteStart(on new: NodeName, under pin: ServicePin) {
    if let node, node != new { movedFrom = node }
    (node, pinID) = (new, pin.id)
  }

  /// - Parameter epoch: that of the runner's claim. A move of the runner gives each node another chance.
  package mutating func noteFailing(on failed: NodeName, epoch: UInt64) {
    if epoch != self.epoch { (failedNodes, self.epoch) = ([], epoch) }
    if !failedNodes.contains(failed), failedNodes.count < Self.mostTries { failedNodes.append(failed) }
  }

  /// A service that works where it has failed before was at fault itself.
  package mutating func noteWorking(on working: NodeName) {
    if failedNodes.contains(working) { failedNodes = [] }
  }

  package mutating func forgetFailures() { failedNodes = [] }

  /// Returns the candidates on which the service has not failed, or all of them once trying is pointless.
  package func preferred(among candidates: [NodeName], epoch: UInt64) -> [NodeName] {
    let untried = candidates.filter { !avoids($0, epoch: epoch) }
    return untried.isEmpty ? candidates : untried
  }

  package func avoids(_ candidate: NodeName, epoch: UInt64) -> Bool {
    epoch == self.epoch && !isProgramAtFault(epoch: epoch) && failedNodes.contains(candidate)
  }

  package func isProgramAtFault(epoch: UInt64) -> Bool { epoch == self.epoch && failedNodes.count >= Self.mostTries }
}

extension ServiceSite: WireValue {
  package func encode(into writer: inout WireWriter) {
    for number in [serviceID, pinID] { writer.add(number) }
    for name in [node, movedFrom] { writer.add(name) }
    writer.add(failedNodes)
    writer.add(epoch)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    serviceID = try reader.value()
    pinID = try reader.value()
    node = try reader.value(NodeName?.self)
    movedFrom = try reader.value(NodeName?.self)
    failedNodes = try reader.value()
    epoch = try reader.value()
  }
}
