import EventLoop
import JobFixtures
import Synchronization
import TestKit
import Testing

@testable import JobModel
@testable import Queueing
@testable import Runners

/// A runner with one slot that only records the positions of the jobs that it is given.
private final class Consumer: QueueConsumer {
  let settings: RunnerSettings
  let epoch: UInt64 = 1
  let isPaused = false
  let allowedExecutors: Set<ExecutorName>? = nil
  let executors = [ExecutorName.echo]
  private let positions = Mutex<[Int64]>([])
  var name: RunnerName { settings.name }
  var started: [Int64] { positions.withLock { $0 } }

  init(_ name: String = "r") {
    settings = RunnerSettings(name: RunnerName(trusted: name), queue: QueueName(trusted: "q"), concurrency: 1)
  }

  var needsSlots: Bool { false }
  func hasSlot(orWake wake: @escaping @Sendable () -> Void) -> Bool { true }
  func sizesWithRoom(in offer: SizeOffer, orWake wake: @escaping @Sendable () -> Void) -> [ResourceAmounts] {
    offer.sizes
  }

  func handle(_ event: QueueEvent) {
    if case .dequeued(let ticket) = event { positions.withLock { $0.append(ticket.position) } }
  }
}

@Suite(.timeLimit(.minutes(5))) struct JobQueueTests {
  private func ticket(_ position: Int64, notBefore: Timestamp? = nil) -> Backlog.Ticket {
    Backlog.Ticket(
      id: JobID(trusted: "j\(position)"), runner: RunnerName(trusted: "r"), executor: .echo, position: position,
      timing: Rare(JobTiming(nil, notBefore: notBefore)))
  }

  private func withQueue(_ body: @escaping @Sendable (JobQueue, Consumer) async throws -> Void) async throws {
    try await withContext { context, _ in
      let (queue, consumer) = (context.local.makeQueue(QueueName(trusted: "q")), Consumer())
      await queue.add(consumer, isOpen: true)
      try await body(queue, consumer)
      await queue.close()
    }
  }

  @Test func `a freed slot goes to the lowest position that was not withdrawn`() async throws {
    try await withQueue { queue, consumer in
      for position: Int64 in [1, 4, 3, 2] { await queue.enqueue(ticket(position)) }
      await queue.withdraw(ticket(2).id)
      #expect(consumer.started == [1])
      await queue.release(ticket(1).id)
      #expect(consumer.started == [1, 3])
    }
  }

  @Test func `a retry is queued also if its runner was hosted anew while the attempt ran`() async throws {
    try await withQueue { queue, former in
      await queue.enqueue(ticket(1))
      await queue.remove(former.name)
      let consumer = Consumer()
      await queue.add(consumer, isOpen: true)
      await queue.enqueueNextAttempt(ticket(1))
      await queue.drop(ticket(1).id)
      #expect(former.started == [1] && consumer.started == [1])
    }
  }

  @Test func `a retry is queued also if another runner executed the attempt and has left`() async throws {
    try await withQueue { queue, own in
      let other = Consumer("other")
      await queue.setOpen(own.name, false)
      await queue.add(other, isOpen: true)
      await queue.enqueue(ticket(1))
      await queue.remove(other.name)
      await queue.setOpen(own.name, true)
      await queue.enqueueNextAttempt(ticket(1))
      await queue.drop(ticket(1).id)
      #expect(other.started == [1] && own.started == [1])
    }
  }

  @Test func `a delayed job starts by itself, and closing clears the alarm of the next`() async throws {
    try await withQueue { queue, consumer in
      let now = Timestamp.now.milliseconds
      await queue.enqueue(ticket(1, notBefore: Timestamp(milliseconds: now + 3_600_000)))
      await queue.enqueue(ticket(2, notBefore: Timestamp(milliseconds: now + 20)))
      #expect(await eventually { consumer.started == [2] })
    }
  }

  @Test func `expired jobs in the store are read, also if another first page is loaded meanwhile`() async throws {
    try await withContext { context, store in
      let (queue, consumer) = (context.local.makeQueue(QueueName(trusted: "q")), Consumer())
      for runner in [consumer, Consumer("other")] { await queue.add(runner, isOpen: false) }
      var page = BacklogPage()
      (page.delayedFrom, page.nextDeadline) = (.now + .seconds(3600), Timestamp(milliseconds: 1))
      await queue.take([consumer.name: page])
      await queue.take([RunnerName(trusted: "other"): BacklogPage()])
      // The first read is superseded, so there has to be a second one.
      #expect(await eventually { await store.steps == ["page", "page"] })
      await queue.close()
    }
  }

  @Test func `a job starts only once the store has recorded that its dependencies are met`() async throws {
    try await withContext { context, store in
      let (queue, consumer) = (context.local.makeQueue(QueueName(trusted: "q")), Consumer())
      await queue.add(consumer, isOpen: true)
      await context.dependencies.use { _, _ in .completed }
      var (ticket, options) = (self.ticket(1), JobOptions())
      options.after = [JobID(trusted: "first")]
      ticket.timing = Rare(JobTiming(options, notBefore: nil))
      await store.refuse("narrow j1", .unavailable("full"))
      await queue.enqueue(ticket)
      #expect(await eventually { consumer.started == [1] })
      #expect(await store.steps == ["narrow j1", "narrow j1"])
      await queue.close()
    }
  }

  private func ticket(_ position: Int64, id: String, _ options: JobOptions) -> Backlog.Ticket {
    Backlog.Ticket(
      id: JobID(trusted: id), runner: RunnerName(trusted: "r"), executor: .echo, position: position,
      timing: Rare(JobTiming(options, notBefore: nil)))
  }

  @Test(arguments: [false, true])
  func `a new job does not inherit the delay of a lost one with its id`(isInSnapshot: Bool) async throws {
    try await withQueue { queue, consumer in
      await queue.enqueue(ticket(1, notBefore: .now + .seconds(3600)))
      let new = ticket(2, id: "j1", JobOptions())
      if isInSnapshot {
        let snapshot = Backlog.Snapshot(waiting: [new], running: [], truncated: [], followsRecovery: false)
        _ = await queue.apply(snapshot, of: [consumer.name], since: queue.beginReading())
      } else {
        await queue.enqueue(new)
      }
      #expect(consumer.started == [2])
    }
  }

  @Test(arguments: ["q", "other"])
  func `a new job does not inherit the dependencies of a lost one with its id`(former: String) async throws {
    try await withContext { context, _ in
      let (queue, consumer) = (context.local.makeQueue(QueueName(trusted: "q")), Consumer())
      let formerQueue = former == "q" ? queue : context.local.makeQueue(QueueName(trusted: former))
      await queue.add(consumer, isOpen: true)
      await context.dependencies.use { (id, _) throws(SupervisorError) in
        guard id.rawValue == "done" else { throw .store(.notFound(id)) }
        return .completed
      }
      for (position, dependency, target) in [(Int64(1), "lost", formerQueue), (2, "done", queue)] {
        var options = JobOptions()
        options.after = [JobID(trusted: dependency)]
        await target.enqueue(ticket(position, id: "j", options))
      }
      #expect(await eventually { consumer.started == [2] })
      for queue in [queue, formerQueue] { await queue.close() }
    }
  }

  @Test func `the missing steps of a lost run do not fail the run that repeats it`() async throws {
    try await withContext { context, store in
      let (queue, consumer) = (context.local.makeQueue(QueueName(trusted: "q")), Consumer())
      await queue.add(consumer, isOpen: true)
      await context.dependencies.use { (id, _) throws(SupervisorError) in throw .store(.notFound(id)) }
      // The store gives them the positions 1 and 2. The queue has yet to hear of the second.
      for id in ["incomplete", "repeated"] {
        _ = try await store.create(JobRecord(job: sampleJob(id), status: .queued, createdAt: .now), output: nil)
      }
      for id in ["repeated", "incomplete"] {
        var options = JobOptions()
        (options.after, options.onFailure) = ([JobID(trusted: "\(id).step")], .run)
        options.runMark = RunMark(template: "t", run: JobID(trusted: id), role: .closing)
        await queue.enqueue(ticket(1, id: id, options))
        #expect(await eventually { await !queue.knows(JobID(trusted: id)) })
      }
      #expect(await eventually { await store.status("incomplete") == .failed })
      #expect(await store.steps == ["finish incomplete"])
      await queue.close()
    }
  }

  @Test func `a queue on hold starts one trial, and reports when it is closed`() async throws {
    try await withQueue { queue, consumer in
      let isClosed = Mutex(false)
      #expect(await queue.hold { isClosed.withLock { $0 = true } })
      for position: Int64 in [1, 2] { await queue.enqueue(ticket(position)) }
      #expect(await queue.tryOne() == ticket(1).id)
      await queue.drop(ticket(1).id)
      await queue.close()
      await queue.endHold()
      #expect(consumer.started == [1])
      #expect(isClosed.withLock { $0 })
    }
  }
}
