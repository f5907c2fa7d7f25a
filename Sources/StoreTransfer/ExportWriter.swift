import Gossip
import Supervisor

/// The unchanging state of a store, or of all stores of a cluster.
protocol ExportSource: AnyObject {
  var identity: StoreIdentity { get }
  var records: [Record] { get }
  var runners: [RegisteredRunner] { get }
  /// Returns the next line of the files that jobs use; `nil` at the end.
  func nextFiles() async throws(SupervisorError) -> ExportedFiles?
  /// Returns the page after the previous one, whose `next` is `position`.
  func jobs(from position: ExportPosition) async throws(SupervisorError) -> WholeJobPage
  /// Reads the paged output of a job of the latest page.
  func output(of job: WholeJob, from place: PiecePlace) async throws(SupervisorError) -> OutputPage
  /// Returns further undelivered messages; none at the end.
  func nextWebhooks() async throws(SupervisorError) -> [PendingWebhook]
}

/// Turns a source into the lines of an export, a page at a time, from its beginning or from a checkpoint.
final class ExportWriter {
  private enum Stage {
    case header
    /// A resumed export repeats this stage, because its snapshot may have new jobs.
    case files(ExportPosition)
    case jobs(ExportPosition)
    /// Writing the output of a job, and then the rest of its page.
    case output(WholeJob, PiecePlace, rest: WholeJobPage)
    case webhooks, ended
  }

  private let source: any ExportSource
  private let seal: ExportSeal
  private var stage = Stage.header
  /// The numbers exported, including those written before a resume.
  private(set) var runnerCount, jobCount: Int

  init(_ source: any ExportSource, after beginning: ExportFile.Beginning? = nil) {
    self.source = source
    seal = beginning?.seal ?? ExportSeal()
    runnerCount = beginning?.checkpoint.runners ?? source.runners.count
    jobCount = beginning?.checkpoint.jobs ?? 0
    if let beginning { stage = beginning.checkpoint.position.map(Stage.files) ?? .ended }
  }

  var isComplete: Bool { if case .ended = stage { true } else { false } }

  /// Returns the next lines, which may be none.
  func next() async throws(SupervisorError) -> [UInt8] {
    var bytes: [UInt8] = []
    func add(_ line: ExportLine) { seal.append(line.json, to: &bytes) }
    func add(_ page: WholeJobPage) {
      for (index, job) in page.jobs.enumerated() {
        add(.job(job))
        jobCount += 1
        guard job.hasPagedOutput else { continue }
        stage = .output(job, .start, rest: WholeJobPage(jobs: Array(page.jobs[(index + 1)...]), next: page.next))
        return
      }
      if let next = page.next { add(.checkpoint(checkpoint(at: next))) }
      stage = page.next.map(Stage.jobs) ?? .webhooks
    }
    switch stage {
    case .header:
      add(.header(ExportHeader(createdAt: .now, store: source.identity)))
      for record in source.records { add(.record(record)) }
      for runner in source.runners { add(.runner(runner)) }
      stage = .files(.start)
    case .files(let position):
      if let files = try await source.nextFiles() { add(.files(files)) } else { stage = .jobs(position) }
    case .jobs(let position):
      add(try await source.jobs(from: position))
    case .output(let job, let place, let rest):
      let page = try await source.output(of: job, from: place)
      add(.output(page))
      if let next = page.next { stage = .output(job, next, rest: rest) } else { add(rest) }
    case .webhooks:
      let messages = try await source.nextWebhooks()
      for message in messages { add(.webhook(message)) }
      guard messages.isEmpty else { break }
      add(.end(checkpoint(at: nil)))
      stage = .ended
    case .ended: break
    }
    return bytes
  }

  private func checkpoint(at position: ExportPosition?) -> ExportCheckpoint {
    ExportCheckpoint(runners: runnerCount, jobs: jobCount, position: position, checksum: seal.text)
  }
}
