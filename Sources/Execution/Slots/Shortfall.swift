import JobModel
import Wire

/// The job or service that a slot was assigned to.
package struct SlotHolder: Hashable, Sendable {
  package let name: String
  package let runner: RunnerName
  package let isService: Bool
}

/// What a claim lacks on a node, and who has it.
package struct Shortfall: Equatable, Sendable {
  static let maximumNamed = 3

  /// The amounts that are not free. If some are named resources, only those, since the claim waits for them first.
  package var amounts = ResourceAmounts()
  /// Whether all of the node's `jobs.slots` are in use, and the claim needs one.
  package var lacksSlot = false
  /// The first holders of what is lacking, from the oldest.
  package var holders: [SlotHolder] = []
  package var holderCount = 0
  /// An earlier claim of another runner or of a service, for which the node keeps what this claim needs.
  package var reservation: SlotClaim?

  /// Lists the holders, as in "job a, service db and 2 more"; `nil` if there are none.
  /// - Parameter isVisible: whether the reader may know the jobs and services of a runner.
  package func holderList(naming isVisible: (RunnerName) -> Bool = { _ in true }) -> String? {
    guard holderCount > 0 else { return nil }
    let names = holders.filter { isVisible($0.runner) }.map { "\($0.isService ? "service" : "job") \($0.name)" }
    if names.isEmpty { return holderCount == 1 ? "another job or service" : "\(holderCount) other jobs or services" }
    return names.joined(separator: ", ") + (holderCount > names.count ? " and \(holderCount - names.count) more" : "")
  }
}

extension SlotHolder: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: name, runner, isService) }
  package init(from reader: inout WireReader) throws(MalformedWire) { (name, runner, isService) = try reader.values() }
}

extension Shortfall: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: amounts, lacksSlot, holders, holderCount, reservation)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (amounts, lacksSlot, holders, holderCount, reservation) = try reader.values()
  }
}
