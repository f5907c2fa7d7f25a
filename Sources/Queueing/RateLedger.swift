import EventLoop
import JobModel
import Logging

/// Writes the starts that count against rate limits to the store, for all queues of a node, and reads them back.
package actor RateLedger {
  private let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  package nonisolated let store: any RatedStartStore
  private let tasks: BackgroundTasks
  private let logger: Logger
  private var unwritten: [RatedStart.ID: RatedStart] = [:]
  private var refunded: [RatedStart.ID] = []
  /// The number of changes so far, and how many of them the store has answered for.
  private var changes = (made: 0, answered: 0)
  private let answers: Waiters
  private var isWriting = false

  package init(store: any RatedStartStore, tasks: BackgroundTasks, loop: EventLoop, logger: Logger) {
    self.store = store
    self.tasks = tasks
    self.loop = loop
    self.logger = logger
    answers = Waiters(on: loop)
  }

  /// Begins to write a start that takes place now.
  func add(_ subject: RatedStart.Subject, by rate: StartRate, in queue: QueueName) -> RatedStart.ID {
    let (id, now) = (RatedStart.ID(queue: queue), store.time.now)
    unwritten[id] = RatedStart(id: id, subject: subject, time: now, expiry: now + rate.span)
    noteChange()
    return id
  }

  /// Deletes starts that did not take place.
  func refund(_ ids: [RatedStart.ID]) {
    for id in ids { unwritten[id] = nil }
    refunded += ids
    noteChange()
  }

  /// Waits until the starts so far are stored, or the store has refused them. They are then retried in the background.
  package func flush() async {
    let made = changes.made
    await answers.wait(while: { isWriting && changes.answered < made })
  }

  /// Returns the unexpired starts of these queues.
  package func starts(of queues: [QueueName]) async throws(JobStoreError) -> [QueueName: [RatedStart]] {
    guard !queues.isEmpty else { return [:] }
    await flush()
    var (starts, last) = ([QueueName: [RatedStart]](), RatedStart.ID?.none)
    repeat {
      let page = try await store.ratedStarts(of: queues, after: last)
      for start in page { starts[start.id.queue, default: []].append(start) }
      last = page.continuation
    } while last != nil
    return starts
  }

  private func noteChange() {
    changes.made += 1
    guard !isWriting else { return }
    isWriting = true
    tasks.start { await self.write() }
  }

  private func write() async {
    var isFailing = false
    while !unwritten.isEmpty || !refunded.isEmpty {
      if isFailing, (try? await loop.sleep(for: .milliseconds(500))) == nil { break }
      let (starts, refunds, made) = (Array(unwritten.values), refunded, changes.made)
      do throws(JobStoreError) {
        try await store.keep(starts, refunding: refunds)
        for start in starts { unwritten[start.id] = nil }
        refunded.removeFirst(refunds.count)
        isFailing = false
      } catch {
        if !isFailing {
          logger.warning("cannot store the windows of rate limits, trying again", metadata: ["reason": "\(error)"])
        }
        loop.taskFailures.noteRetry(to: "store the windows of rate limits", "\(error)")
        isFailing = true
      }
      changes.answered = made
      answers.resumeAll()
    }
    isWriting = false
    answers.resumeAll()
  }
}
