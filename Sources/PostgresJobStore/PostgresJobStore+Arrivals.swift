import EventLoop
import Supervisor

// A node that reaches the database but not a runner's owner enqueues jobs directly in the store. The owner learns of
// them from its next transaction or a notification or, if that is lost, from its next read of the runners' rows
// (`ownedRunners`).

extension PostgresJobStore {
  public func createForOwner(_ record: JobRecord) async throws(JobStoreError) -> JobCreation {
    try await create(record, output: nil, isForOwner: true)
  }

  public func enqueueForOwner(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    try await submit(id, .transition(.enqueue(at: .now)), isForOwner: true).get()
  }

  /// Starts fetching the unread jobs that these runner rows reveal. Jobs behind them wait until they are fetched.
  func sawArrivals(_ rows: [(runner: RunnerName, last: Int64)]) {
    for (runner, last) in rows {
      if let floor = jobArrivals.saw(last, of: runner) { observer?(.arriving(runner, after: floor)) }
    }
    guard readingArrivals == nil, jobArrivals.gap != nil else { return }
    readingArrivals = Task(executorPreference: loop) { await self.readArrivals() }
  }

  /// Checks whether other nodes have enqueued jobs for these runners.
  func lookForArrivals(of runners: [RunnerName]) async {
    let query = Statement(
      name: "arrivals", sql: "SELECT name, last_arrival FROM hero_runners WHERE name = ANY($1) AND session = $2",
      parameters: [.texts(runners.map(\.rawValue)), .int(session)])
    // If this fails, the next check finds the jobs.
    guard let rows = try? await ask([query])[0].rows else { return }
    sawArrivals(rows.map { (RunnerName(trusted: $0.text(0)!), $0.int(1)!) })
  }

  private static var arrivalsAtOnce: Int { 2000 }

  private func readArrivals() async {
    while !isClosed, let gap = jobArrivals.gap {
      do throws(JobStoreError) {
        var jobs: [WaitingJob] = []
        var position = gap.after
        while position < gap.upTo {
          let page = try await waiting([gap.runner], after: position, limit: Self.arrivalsAtOnce)
          jobs += page.prefix { $0.position <= gap.upTo }
          position = page.count < Self.arrivalsAtOnce ? gap.upTo : page.last!.position
        }
        let isLast = jobArrivals.read(gap)
        observer?(.arrived(jobs, of: gap.runner, isLast: isLast))
      } catch {
        guard (try? await loop.sleep(for: .milliseconds(500))) != nil else { break }
      }
    }
    readingArrivals = nil
  }
}
