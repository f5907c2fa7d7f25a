import Cluster

/// All that a node executes, across a restart in place.
package struct KeptWork {
  let runNumber: UInt64
  package let isDrained: Bool
  package let hasPeers: Bool
  let guarding: KeptGuard
  let attempts: [KeptAttempt]
  let stops: [KeptStop]
  let peerJobs: [KeptPeerJob]
  package let replicas: [KeptReplica]

  package var allAttempts: [KeptAttempt] { attempts + peerJobs.map(\.attempt) }
  package var groupPaths: Set<String> {
    Set(allAttempts.compactMap(\.groupPath) + replicas.compactMap(\.copy.groupPath))
  }
}

/// A job of another owner.
struct KeptPeerJob {
  let attempt: KeptAttempt
  let leased: LeasedJob
  let owner: NodeName
  let renewedAt: KeptInstant
}

extension KeptWork: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: runNumber, isDrained, hasPeers, guarding, attempts, stops, peerJobs, replicas)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (runNumber, isDrained, hasPeers, guarding, attempts, stops, peerJobs, replicas) = try reader.values()
  }
}

extension KeptPeerJob: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: attempt, leased, owner, renewedAt) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (attempt, leased, owner, renewedAt) = try reader.values()
  }
}
