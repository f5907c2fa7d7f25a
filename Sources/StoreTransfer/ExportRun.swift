import Supervisor
import Terminal

/// Writes a store into a file, a page at a time, from its beginning or from a checkpoint.
package struct ExportRun {
  private let store: MovableStore
  private let file: ExportFile
  private let seal: ExportSeal
  private var position: ExportPosition?
  /// The number of runners exported, including those written before a resume.
  package private(set) var runnerCount: Int
  /// The number of jobs exported, including those written before a resume.
  package private(set) var jobCount: Int
  /// Whether the header and the runners are still to be written.
  private let isNew: Bool

  /// Page limits in jobs and approximate bytes. They bound memory use and the work lost to an interruption.
  private static let pageJobs = 5000
  private static let pageBytes = 4 << 20

  /// Prepares an export that resumes after `beginning`, or starts from scratch if it is `nil`.
  package init(_ store: MovableStore, into file: ExportFile, after beginning: ExportFile.Beginning?) {
    self.store = store
    self.file = file
    isNew = beginning == nil
    seal = beginning?.seal ?? ExportSeal()
    position = beginning.map(\.checkpoint.position) ?? .start
    runnerCount = beginning?.checkpoint.runners ?? 0
    jobCount = beginning?.checkpoint.jobs ?? 0
  }

  /// Writes all remaining pages, then syncs and closes the file.
  /// - Throws: `JobStoreError` if the store cannot be read, `CommandFailure` if the file cannot be written.
  package mutating func run() async throws {
    var progress = ProgressLine()
    if isNew {
      let runners = try await store.runners()
      runnerCount = runners.count
      try write([.header(ExportHeader(createdAt: .now, store: store.identity))] + runners.map { .runner($0) })
    }
    while let from = position {
      let page = try await store.jobs.export(from: from, limit: Self.pageJobs, maximumBytes: Self.pageBytes)
      jobCount += page.jobs.count
      position = page.next
      try write(page.jobs.map { .job($0) }, withCheckpoint: true)
      progress.show("\(jobCount) jobs")
    }
    progress.clear()
    try file.close()
  }

  /// - Parameter withCheckpoint: whether to append a checkpoint or, after the last page, the `end` line.
  private func write(_ lines: [ExportLine], withCheckpoint: Bool = false) throws(CommandFailure) {
    var bytes: [UInt8] = []
    for line in lines { seal.append(line.json, to: &bytes) }
    if withCheckpoint {
      let checkpoint = ExportCheckpoint(
        runners: runnerCount, jobs: jobCount, position: position, checksum: seal.text)
      seal.append((position == nil ? ExportLine.end(checkpoint) : .checkpoint(checkpoint)).json, to: &bytes)
    }
    try file.write(bytes)
  }
}
