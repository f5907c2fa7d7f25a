import EventLoop

/// The logs of a node's services. Neither the disk nor a reader ever holds up a program: excess output is dropped.
package actor ServiceLogs {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  /// The memory for all services' unwritten output. Beyond it, the service with the most loses some.
  private static var backlogLimit: Int { 8 << 20 }

  private let directory: String
  private let writes: SerialWork
  private let reads: SerialWork
  private let progress: Waiters
  private var backlogs: [String: LogBacklog] = [:]
  private var totalCost = 0
  /// The services that have a task writing their backlog.
  private var writing: Set<String> = []

  /// - Parameter directory: created with the first output.
  package init(directory: String, loop: EventLoop) {
    self.directory = directory
    self.loop = loop
    writes = SerialWork(on: loop)
    reads = SerialWork(on: loop)
    progress = Waiters(on: loop)
  }

  /// Returns the lines after a cursor or, without one, the last `tail` lines.
  package func read(service: String, after: Int64?, tail: Int, replica: Int? = nil) async -> ServiceLogPage {
    let files = LogFiles(parent: directory, service: service)
    return await reads.run { () -> ServiceLogPage in
      guard let after else { return files.read(last: tail, replica: replica) }
      return files.read(after: Int(after), replica: replica)
    }
  }

  /// How much output did not reach the log since the node started.
  package func droppedBytes(of service: String) -> Int { backlogs[service]?.droppedBytes ?? 0 }

  /// The services that have an old log here.
  package func names(unchangedForDays days: Int) async -> Set<String> {
    await writes.run { [directory] () -> Set<String> in
      LogFiles.names(in: directory).filter { LogFiles(parent: directory, service: $0).idleSeconds > days * 86_400 }
    }
  }

  /// Deletes the log of a service whose copies have stopped.
  package func remove(service: String) async {
    await flush(service: service)
    if !writing.contains(service) { backlogs[service] = nil }
    let files = LogFiles(parent: directory, service: service)
    await writes.run { files.remove() }
  }

  func append(_ chunk: LogChunk, to service: String) {
    change(service) { $0.add(chunk) }
    if totalCost > Self.backlogLimit, let largest = backlogs.max(by: { $0.value.cost < $1.value.cost })?.key {
      change(largest) { $0.shed(cost: $0.cost / 4) }
    }
    guard writing.insert(service).inserted else { return }
    Task(executorPreference: loop) { await self.writeBacklog(of: service) }
  }

  /// Waits briefly for the output so far to be written.
  func flush(service: String) async {
    let end = backlogs[service]?.added ?? 0
    for _ in 0..<2 {
      let isWritten = await progress.waitUnlessCancelled(
        while: { (backlogs[service]?.settled ?? end) < end }, atMost: .seconds(2))
      if isWritten { return }
      // The node may be about to exit, so skip to the last lines.
      change(service) { $0.shed(cost: $0.cost - LogFiles.blockBytes) }
    }
  }

  private func writeBacklog(of service: String) async {
    let files = LogFiles(parent: directory, service: service)
    while let batch = change(service, { $0.takeBatch() }) {
      let written = await writes.run { files.append(batch.chunks) }
      change(service) { $0.settle(batch, writtenBytes: written) }
      progress.resumeAll()
    }
    writing.remove(service)
  }

  private func change<Value>(_ service: String, _ body: (inout LogBacklog) -> Value) -> Value {
    totalCost -= backlogs[service]?.cost ?? 0
    defer { totalCost += backlogs[service]?.cost ?? 0 }
    return body(&backlogs[service, default: LogBacklog()])
  }
}
