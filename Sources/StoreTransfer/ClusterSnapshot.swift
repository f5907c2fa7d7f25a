import Cluster
import EventLoop
import Gossip
import Supervisor
import SupervisorAPI

/// The stores of all members at one instant, read over the peer links (docs/internals/export.md).
final class ClusterSnapshot: ExportSource {
  let identity: StoreIdentity
  private(set) var records: [Record] = []
  private(set) var runners: [RegisteredRunner] = []
  private let registry: RunnerRegistry
  private let loop: EventLoop
  private var id: UInt64 = 0
  private var nodes: [NodeName] = []
  /// The parts still to read. Of two copies of a job, an import keeps the first, so the furthest one comes first.
  private var parts: [ExportPart] = [.ended, .queuedOrRunning, .created]
  /// For each node with more jobs in the current part: those that have arrived, and where the others begin.
  private var streams: [(node: NodeName, jobs: ArraySlice<WholeJob>, next: ExportPosition?)] = []
  /// The nodes that have the paged output of the latest page of jobs.
  private var outputNodes: [WholeJob: NodeName] = [:]
  private var nodesWithWebhooks: [NodeName] = []
  private var nodesWithFiles: [NodeName] = []
  private var keptAt = ContinuousClock.now

  init(_ registry: RunnerRegistry, kind: StoreIdentity.Kind, on loop: EventLoop) {
    self.registry = registry
    self.loop = loop
    identity = StoreIdentity(kind: kind, instance: "cluster")
  }

  /// Takes the snapshots. Call `close` afterwards, also if this fails.
  func take() async throws(SupervisorError) {
    for milliseconds in [500, 1000, 2000, 4000] {
      (id, nodes) = (.random(in: 0...(.max)), try await registry.exports.exportingNodes())
      // Opening comes first, so that a node that does not respond holds up nobody's writes.
      try await confirm(.open)
      try await confirm(.suspend, milliseconds)
      if try await confirm(.resume), try await describe() { return }
      await close()
      // Two exports at once can each hold a node that the other waits for.
      try? await loop.sleep(for: .milliseconds(Int.random(in: 0..<milliseconds)))
    }
    throw .store(.unavailable("the nodes are too slow for a common snapshot, or disagree about the members"))
  }

  /// Merges the nodes' records and runners.
  /// - Returns: `false` if a node knows of a member that took no snapshot.
  private func describe() async throws(SupervisorError) -> Bool {
    let outlines: [SnapshotOutline] = try await askAll(.describe)
    guard outlines.allSatisfy({ Set($0.members).isSubset(of: nodes) }) else { return false }
    try await confirm(.settle, WirePair(nodes, outlines.flatMap(\.moved)))
    var map = RecordMap(rules: SupervisorAPI.recordRules)
    for record in outlines.flatMap(\.records) { _ = map.merge(record, date: 0) }
    records = map.all
    var latest: [RunnerName: RegisteredRunner] = [:]
    func rank(_ runner: RegisteredRunner) -> (UInt64, Int) { (runner.epoch, runner.newOwner == nil ? 1 : 0) }
    let registered = outlines.flatMap(\.runners)
    for runner in registered where rank(latest[runner.name] ?? runner) <= rank(runner) { latest[runner.name] = runner }
    runners = registered.compactMap { latest.removeValue(forKey: $0.name) }
    for index in runners.indices { runners[index].newOwner = nil }
    nodesWithWebhooks = nodes
    nodesWithFiles = nodes
    return true
  }

  /// Merges the nodes' jobs by their places, which restores the order of a queue that is split between two owners.
  func jobs(from _: ExportPosition) async throws(SupervisorError) -> WholeJobPage {
    let part = parts[0]
    outputNodes = [:]
    if streams.isEmpty { streams = nodes.map { ($0, [], ExportPosition(part)) } }
    var (jobs, bytes) = ([WholeJob](), 0)
    while jobs.count < StoreSnapshot.pageJobs, bytes < StoreSnapshot.pageBytes {
      while let empty = streams.firstIndex(where: { $0.jobs.isEmpty }) { try await refill(empty, in: part) }
      let places = streams.map { part.place(of: $0.jobs.first!) }
      guard let first = places.indices.min(by: { places[$0] < places[$1] }) else {
        parts.removeFirst()
        break
      }
      jobs.append(streams[first].jobs.removeFirst())
      bytes += jobs.last!.approximateBytes
      if jobs.last!.hasPagedOutput { outputNodes[jobs.last!] = streams[first].node }
    }
    return WholeJobPage(jobs: jobs, next: parts.first.map { ExportPosition($0) })
  }

  private func refill(_ index: Int, in part: ExportPart) async throws(SupervisorError) {
    guard let position = streams[index].next, position.part == part else {
      streams.remove(at: index)
      return
    }
    let call = ExportCall(.jobs, of: id, WirePair(position, StoreSnapshot.pageBytes / streams.count))
    let page: WholeJobPage = try await registry.exports.perform(call, at: streams[index].node)
    streams[index].jobs = page.jobs[...]
    streams[index].next = page.next
  }

  func nextFiles() async throws(SupervisorError) -> ExportedFiles? {
    while let node = nodesWithFiles.first {
      let line: [ExportedFiles] = try await registry.exports.perform(ExportCall(.files, of: id), at: node)
      if let files = line.first { return files }
      nodesWithFiles.removeFirst()
    }
    return nil
  }

  func output(of job: WholeJob, from place: PiecePlace) async throws(SupervisorError) -> OutputPage {
    try await registry.exports.perform(
      ExportCall(.output, of: id, WirePair(job.record.job.id, place)), at: outputNodes[job]!)
  }

  func nextWebhooks() async throws(SupervisorError) -> [PendingWebhook] {
    while let node = nodesWithWebhooks.first {
      let messages: [PendingWebhook] = try await registry.exports.perform(ExportCall(.webhooks, of: id), at: node)
      if !messages.isEmpty { return messages }
      nodesWithWebhooks.removeFirst()
    }
    return []
  }

  /// Keeps the snapshots of nodes that are not being read from expiring.
  func keep() async throws(SupervisorError) {
    guard keptAt.duration(to: .now) > ExportService.idleLimit / 4 else { return }
    keptAt = .now
    try await confirm(.keep)
  }

  /// Releases the snapshots. One whose node is unreachable expires there.
  func close() async {
    _ = try? await confirm(.close)
    nodes = []
  }

  /// Returns whether a step's result is `true` at all nodes.
  @discardableResult
  private func confirm(_ step: ExportCall.Step, _ argument: any WireValue = false) async throws(SupervisorError) -> Bool
  {
    let results: [Bool] = try await askAll(step, argument)
    return !results.contains(false)
  }

  private func askAll<Value: WireValue>(
    _ step: ExportCall.Step, _ argument: any WireValue = false
  ) async throws(SupervisorError) -> [Value] {
    let call = ExportCall(step, of: id, argument)
    let results = await nodes.concurrentMap(on: loop) { [registry] node in
      await Result.of { () async throws(SupervisorError) -> Value in
        try await registry.exports.perform(call, at: node, within: ClusterSystem.defaultLimit)
      }
    }
    return try results.map { result throws(SupervisorError) in try result.get() }
  }
}

/// The part of a node's snapshot that is not paged.
struct SnapshotOutline {
  let members: [NodeName]
  let records: [Record]
  let runners: [RegisteredRunner]
  let moved: [TransferID]
}

extension SnapshotOutline: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(members)
    writer.add(records.map { WireBytes(ExportLine.record($0).json.serialized()) })
    writer.add(runners)
    writer.add(moved)
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    members = try reader.value()
    records = try reader.value([WireBytes].self).map { line throws(MalformedWire) in
      guard case .record(let record)? = try? ExportLine(parsing: line.bytes[...]) else {
        throw MalformedWire("an invalid record")
      }
      return record
    }
    runners = try reader.value()
    moved = try reader.value()
  }
}
