import Glibc
import JobModel
import Wire

// The types named `Kept…` make up the handover of a restart in place (docs/internals/restart.md). The next release
// reads them, so a change of an encoding needs a new version of the handover.

/// A descriptor that stays open across the exec.
package struct KeptDescriptor: WireValue {
  private let number: Int32

  package init(_ descriptor: Int32) {
    number = descriptor
    _ = fcntl(descriptor, F_SETFD, 0)
  }

  /// After the exec: returns the descriptor, which the caller now owns.
  package func take() -> Int32 {
    _ = fcntl(number, F_SETFD, FD_CLOEXEC)
    return number
  }

  package func encode(into writer: inout WireWriter) { writer.addInteger(number) }
  package init(from reader: inout WireReader) throws(MalformedWire) { number = try reader.integer() }
}

/// An instant, as milliseconds since boot.
package struct KeptInstant: WireValue {
  private let milliseconds: Int64

  package init(_ instant: ContinuousClock.Instant) { milliseconds = GuardProcess.milliseconds(at: instant) }
  package var instant: ContinuousClock.Instant { .now + .milliseconds(milliseconds - GuardProcess.nowMilliseconds) }

  package func encode(into writer: inout WireWriter) { writer.addInteger(milliseconds) }
  package init(from reader: inout WireReader) throws(MalformedWire) { milliseconds = try reader.integer() }
}

extension Slot: WireValue {
  package func encode(into writer: inout WireWriter) {
    let items = (resources?.items ?? [:]).sorted { $0.key < $1.key }
    writer.add(each: claim.runner, claim.owner, claim.size, claim.copy, items.map(\.key), items.map(\.value))
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let (runner, owner, size, copy, names, items):
      (RunnerName, NodeName?, ResourceAmounts?, UInt64?, [String], [[String]]) =
        try reader.values()
    self.init(
      claim: SlotClaim(runner, clusterOwner: owner, size: size, copy: copy),
      resources: size.map { NodeResources($0, items: Dictionary(zip(names, items)) { $1 }) })
  }
}
