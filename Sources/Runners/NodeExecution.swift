import EventLoop
import Logging
import Synchronization

/// A node's means of executing jobs, its own and those of its peers.
package final class NodeExecution: Sendable {
  package let work: WorkLoop
  package let slots: NodeSlots
  package let detours: DetourKeeper
  package let windowPermit: WindowPermit
  package let leftoverRuns = LeftoverRuns()
  package let executors: Executors
  package let processes: ProcessGuard
  package let settings: JobSettings
  /// The jobs of other owners that this node has ordered, and whose outcomes it has not delivered yet.
  package let peerJobs = Atomic(0)
  /// The migrations that run here, or whose outcomes are being recorded.
  package let migrations = Atomic(0)
  private let ownOutbox = Mutex<(any ResultOutbox)?>(nil)
  private let tasks: BackgroundTasks
  private let loop: EventLoop
  private let logger: Logger

  /// How long a node that could not start a job leaves those of cluster runners to others.
  private static let shortagePause = Duration.seconds(1)

  init(
    _ engine: WorkExecution, executors: Executors, processes: ProcessGuard, settings: JobSettings,
    tasks: BackgroundTasks, on loop: EventLoop,
    logger: Logger
  ) {
    work = WorkLoop(engine, logger: logger)
    slots = NodeSlots(limit: settings.slots, capacity: settings.resources.completed(), timing: (tasks, loop))
    detours = DetourKeeper(node: settings.node, on: loop)
    windowPermit = WindowPermit(on: loop)
    self.executors = executors
    self.settings = settings
    self.processes = processes
    self.tasks = tasks
    self.loop = loop
    self.logger = logger
  }

  /// It refers to the runners, so the node clears it when it stops.
  package var outbox: (any ResultOutbox)? {
    get { ownOutbox.withLock { $0 } }
    set { ownOutbox.withLock { $0 = newValue } }
  }

  /// The `Assignment.maxResultBytes` of this node's own jobs.
  var maxResultBytes: Int? {
    settings.maxOutputBytes > OutputPiece.inlineBytes ? settings.maxResultBytes : nil
  }

  /// How long a job may take to end and to be reported, once it is told to stop. That includes spooling its artifacts.
  package var stoppingTime: Duration { max(settings.killGrace + .seconds(1), .seconds(3)) }

  package func pauseClusterWork(after obstacle: AttemptReport.Obstacle, of job: JobID) {
    guard !slots.refusesClusterWork else { return }
    slots.refusesClusterWork = true
    if case .shortage(let error, _) = obstacle {
      logger.error("cannot start a job; leaving it to other nodes", metadata: ["job": "\(job)", "reason": "\(error)"])
    }
    tasks.start { [loop, slots] in
      if (try? await loop.sleep(for: Self.shortagePause)) != nil { slots.refusesClusterWork = false }
    }
  }
}
