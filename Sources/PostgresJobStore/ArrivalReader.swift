import EventLoop
import JobModel

/// Fetches the jobs that other nodes enqueued for this node's runners.
///
/// A node that reaches the database but not a runner's owner enqueues jobs directly in the store; such jobs are called
/// arrivals. The owner learns of them from its next transaction or from a notification. If the notification is lost,
/// the owner's next read of the runners' rows (`ownedRunners`) finds them.
final class ArrivalReader {
  var onEvent: (SharedStoreEvent) -> Void = { _ in }

  private let context: StoreContext
  private let pool: ConnectionPool
  private let backlogs: BacklogReader
  private var arrivals = Arrivals()
  private var isReading = false
  /// The runners of the next check, which all jobs of one commit share.
  private var unchecked: Set<RunnerName> = []

  init(_ context: StoreContext, pool: ConnectionPool, backlogs: BacklogReader) {
    self.context = context
    self.pool = pool
    self.backlogs = backlogs
  }

  /// Starts tracking a runner that was just claimed (`Arrivals.begin`).
  func begin(_ runner: RunnerName, last: Int64, backlogEnd: Int64) {
    arrivals.begin(runner, last: last, backlogEnd: backlogEnd)
  }
  func forget(_ runner: RunnerName) { arrivals.forget(runner) }
  /// Records the position of a job that this process enqueued itself.
  func assigned(_ position: Int64, of runner: RunnerName) { arrivals.assigned(position, of: runner) }
  func checkSoon(_ runners: [RunnerName]) {
    if unchecked.isEmpty { context.spawn { await self.check(Array(exchange(&self.unchecked, with: []))) } }
    unchecked.formUnion(runners)
  }

  /// Takes the `last_arrival` just read from each runner's row, and starts fetching the jobs of those where it has
  /// grown.
  ///
  /// The `arriving` event makes the owner hold back jobs at later positions until the fetched ones are delivered.
  func saw(_ rows: [(runner: RunnerName, last: Int64)]) {
    for (runner, last) in rows {
      if let floor = arrivals.saw(last, of: runner) { onEvent(.arriving(runner, after: floor)) }
    }
    guard !isReading, arrivals.unread != nil else { return }
    isReading = true
    context.spawnBackground { await self.readArrivals() }
  }

  /// Checks whether other nodes have enqueued jobs for these runners.
  private func check(_ runners: [RunnerName]) async {
    let query = Statement(
      name: "arrivals", sql: "SELECT name, last_arrival FROM hero_runners WHERE name = ANY($1) AND session = $2",
      parameters: [.names(runners), .int(context.session)])
    // If this fails, the next check finds the jobs.
    guard let rows = try? await pool.read([query])[0].rows else { return }
    saw(rows.map { ($0.name(0), $0.int(1)!) })
  }

  private static var pageSize: Int { 2000 }

  private func readArrivals() async {
    while !pool.isClosed, let unread = arrivals.unread {
      do throws(JobStoreError) {
        var jobs: [WaitingJob] = []
        var position = unread.after
        while position < unread.upTo {
          let page = try await backlogs.waiting([unread.runner], after: position, limit: Self.pageSize)
          jobs += page.prefix { $0.position <= unread.upTo }
          position = page.count < Self.pageSize ? unread.upTo : page.last!.position
        }
        let isLast = arrivals.markRead(unread)
        onEvent(.arrived(jobs, of: unread.runner, isLast: isLast))
      } catch {
        guard (try? await context.loop.sleep(for: .milliseconds(500))) != nil else { break }
      }
    }
    isReading = false
  }
}
