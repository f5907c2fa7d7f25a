import Cluster

@testable import JobModel
@testable import Registry
@testable import Work

/// Reads what follows a spool file's version as each kind of entry, and returns whether any decoded.
func readSpoolFile(_ bytes: [UInt8]) -> Bool {
  func rewritten(_ bytes: [UInt8], as kind: SpoolEntry.Kind) -> [UInt8]? {
    var reader = WireReader(bytes)
    guard let lease = try? reader.value(WorkLease.self), let entry = try? SpoolEntry(kind, from: &reader) else {
      return nil
    }
    return Array(SpoolDirectory.encode(entry, of: lease).dropFirst())
  }
  var isRead = false
  for kind in [SpoolEntry.Kind.output, .chunks, .artifacts, .result] {
    guard let once = rewritten(bytes, as: kind) else { continue }
    precondition(rewritten(once, as: kind) == once, "a spooled \(kind) changes when it is written again")
    isRead = true
  }
  return isRead
}
