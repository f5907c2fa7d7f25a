import Gossip
import JobStoreSupport
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor

/// One store at one instant. Call `pin`, then `load`, then read it.
final class StoreSnapshot: ExportSource {
  /// The limits of a page. They bound memory use, and the time for which a node's loop is busy with one.
  static let pageJobs = 1000
  static let pageBytes = 1 << 20

  let store: MovableStore
  private(set) var records: [Record]
  private(set) var runners: [RegisteredRunner] = []
  /// The transfers in which this node has given up a job, which the receiver may not have admitted yet.
  private(set) var moved: [TransferID] = []
  private var staged: [TransferID: WholeJob] = [:]
  private var givers: [TransferID: NodeName] = [:]
  private let filters: [String: EventFilter]
  /// The logs that remain to be read. SQLite's only log has no name.
  private var logs: [(webhook: String, name: NodeName?, position: Int64)]
  private var outboxKey: Int64 = 0
  private let fileExport = FileExport()
  /// The file sets with runners' code.
  private var code: [String] = []

  /// - Parameter store: opened with `MovableStore.openForExport`.
  init(_ store: MovableStore, _ files: NodeFiles, webhooks: [WebhookConfiguration]) {
    self.store = store
    records = files.records
    logs = files.checkpoints.map { ($0.webhook, nil, $0.position) }
    filters = Dictionary(webhooks.map { ($0.options.name, $0.options.filter) }) { first, _ in first }
  }

  var identity: StoreIdentity { store.identity }

  func nextFiles() async throws(SupervisorError) -> ExportedFiles? {
    try await mappingStoreErrors(await fileExport.next(from: store.jobs, code: code))
  }

  /// Makes `nextFiles` return the code that these records name too.
  func includeCode(namedIn records: [Record]) { code += [RunnerCode](namedIn: records).fileSets }

  /// Fixes the instant.
  func pin() async throws(JobStoreError) {
    switch store {
    case .sqlite(let store): try await store.pinSnapshot()
    case .postgres(let store): try await store.pinSnapshot()
    }
  }

  /// Reads all that is not paged.
  func load() async throws(JobStoreError) {
    runners = try await store.runners()
    switch store {
    case .sqlite(let store):
      let transfers = try await store.transfers()
      moved = transfers.moved.map(\.transfer)
      for job in transfers.incoming { givers[job.transfer] = job.giver }
      staged = try await store.stagedJobs()
    case .postgres(let store):
      records = try await store.allRecords()
      logs = try await store.webhookCheckpoints().map { ($0.webhook, $0.node, $0.position) }
    }
    records = records.filter { $0.kind.reach == .export }
    includeCode(namedIn: records)
  }

  /// Leaves out the staged jobs that still belong to their giver, if it is one of `nodes` and so exports them itself.
  func settle(among nodes: [NodeName], moved: Set<TransferID>) {
    for (transfer, giver) in givers where nodes.contains(giver) && !moved.contains(transfer) { staged[transfer] = nil }
  }

  /// The number of staged jobs that the pages of a part include.
  func stagedCount(in part: ExportPart) -> Int { staged.values.count { part.statuses.contains($0.record.status) } }

  func jobs(from position: ExportPosition) async throws(SupervisorError) -> WholeJobPage {
    try await jobs(from: position, maximumBytes: Self.pageBytes)
  }

  /// Returns a page of the store's jobs, with the staged ones in their places.
  func jobs(from position: ExportPosition, maximumBytes: Int) async throws(SupervisorError) -> WholeJobPage {
    var page = try await mappingStoreErrors(
      await store.jobs.wholeJobs(from: position, limit: Self.pageJobs, maximumBytes: maximumBytes))
    page.jobs = try await mappingStoreErrors(await store.jobs.addingArtifacts(to: page.jobs))
    let part = position.part
    let (start, end) = (position.place.first ?? .min, page.next?.place.first ?? .max)
    let additions = staged.values.filter {
      part.statuses.contains($0.record.status) && part.place(of: $0) > start && part.place(of: $0) <= end
    }
    if !additions.isEmpty { page.jobs = (page.jobs + additions).sorted { part.place(of: $0) < part.place(of: $1) } }
    return page
  }

  func output(of job: WholeJob, from place: PiecePlace) async throws(SupervisorError) -> OutputPage {
    try await output(of: job.record.job.id, from: place)
  }

  func output(of id: JobID, from place: PiecePlace) async throws(SupervisorError) -> OutputPage {
    if case .sqlite(let store) = store,
      let transfer = staged.first(where: { $1.hasPagedOutput && $1.record.job.id == id })?.key
    {
      return try await mappingStoreErrors(await store.outputPage(staged: transfer, from: place))
    }
    return try await mappingStoreErrors(await store.jobs.outputPage(of: id, from: place, bytes: OutputPage.bytes))
  }

  func nextWebhooks() async throws(SupervisorError) -> [PendingWebhook] {
    try await mappingStoreErrors(await readWebhooks())
  }

  private func readWebhooks() async throws(JobStoreError) -> [PendingWebhook] {
    while let (webhook, name, position) = logs.popLast() {
      // Without the webhook's configuration, take all that it could ask for. Its sender filters again.
      var filter = filters[webhook] ?? EventFilter()
      if filter.kinds == nil { filter.kinds = [.completed, .failed, .timeout] }
      let page: LogPage
      switch store {
      case .sqlite(let store): page = try await store.ownLog(after: position, limit: Self.pageJobs, matching: filter)
      case .postgres(let store):
        page = try await store.log(of: name!, from: .after(position), limit: Self.pageJobs, matching: filter)
      }
      if page.isFull { logs.append((webhook, name, page.last)) }
      let messages = page.events.filter { filter.matches($0) }.map {
        PendingWebhook(webhook: webhook, node: name.map(RestoredLog.origin) ?? $0.event.node, event: $0)
      }
      if !messages.isEmpty { return messages }
    }
    guard case .sqlite(let store) = store else { return [] }
    let entries = try await store.outbox(of: nil, after: outboxKey, limit: Self.pageJobs)
    outboxKey = entries.last?.key ?? outboxKey
    return entries.map(\.message)
  }
}

extension ExportPart {
  /// The key by which the jobs of this part are sorted. Queue positions are comparable between nodes.
  func place(of job: WholeJob) -> Int64 {
    self == .queuedOrRunning ? job.record.position ?? 0 : job.record.createdAt.milliseconds
  }
}
