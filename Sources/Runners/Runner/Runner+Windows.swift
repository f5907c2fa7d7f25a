import EventLoop
import Synchronization

// A slot takes a window of jobs while a backlog of short ones waits (docs/internals/queues.md).

extension Runner {
  /// Takes further jobs for the slot of one that has just left the backlog.
  /// - Parameter fetcher: the worker or peer that has the slot; `nil` for this node.
  /// - Returns: all jobs of the slot, beginning with `first`.
  func window(behind first: Backlog.Ticket, atMost limit: Int = LeaseWindow.maximumJobs, for fetcher: Backlog.Fetcher?)
    -> [Backlog.Ticket]
  {
    guard limit > 1, first.mayJoinWindow, case let size = min(limit, windowSizes.size(for: first.executor, at: .now)),
      size > 1, settings.allowsWindows, running[first.id]?.stop == nil,
      queue.assumeIsolated({ $0.hasReadyJobs }), execution.windowPermit.isGrantedOrRequested()
    else { return [first] }
    let tickets = queue.assumeIsolated { $0.formWindow(behind: first, of: name, size: size, for: fetcher) }
    running[first.id]?.ticket = tickets[0]
    for ticket in tickets.dropFirst() { take(ticket) }
    return tickets
  }

  /// Makes the window in which this node executes some jobs.
  func localWindow(of tickets: [Backlog.Ticket]) -> AttemptWindow {
    let host = AttemptWindow.Host(
      mayContinue: { [self] in !isPaused && assumeIsolated { $0.state == .running } },
      passSlot: { [self] index in assumeIsolated { $0.passSlot(from: tickets[index - 1].id, to: tickets[index].id) } })
    return AttemptWindow(count: tickets.count, on: loop, host)
  }

  private func passSlot(from previous: JobID, to next: JobID) {
    guard running[next] != nil, let slot = running[previous]?.slot.take() else { return }
    running[next]?.slot = execution.slots.assign(slot, to: next.rawValue)
  }

  /// Lets the end of an attempt decide the size of later windows.
  func noteForWindows(_ report: AttemptReport, of job: Job) {
    if report.end == .released, report.advice == nil, report.startFault == nil {
      windowSizes.noteReturn(of: job.executor)
    } else if report.end.isSuccess, let duration = report.duration {
      let bytes = job.payload.utf8.count + (report.output.map { $0.stdout.count + $0.stderr.count } ?? 0)
      windowSizes.noteSuccess(of: job.executor, took: duration, bytes: bytes, at: .now)
    } else {
      windowSizes.noteSetback(of: job.executor)
    }
  }

  /// All but one job of each window.
  var slotSharers: [JobID] {
    let windows = Dictionary(grouping: running.values.map(\.ticket).filter { $0.window != nil }, by: \.window)
    return windows.values.flatMap { $0.map(\.id).sorted().dropFirst() }
  }
}

extension RunnerSettings {
  /// A lost window starts its jobs again, and a window's jobs start without their own check of a rate or of resources.
  fileprivate var allowsWindows: Bool { onNodeLoss == .requeue && maxAttempts > 1 && rate == nil && resources.isEmpty }
}

/// Whether this node may form windows. The previous release would misread their jobs, so whoever keeps the protocol
/// floor grants it, when a runner first has use for one. Use it on the loop.
package final class WindowPermit: Sendable {
  private let isGranted = Atomic(false)
  private let requests: ChangeSignal

  init(on loop: EventLoop) { requests = ChangeSignal(on: loop) }

  func isGrantedOrRequested() -> Bool {
    if isGranted.load(ordering: .relaxed) { return true }
    requests.signal()
    return false
  }

  /// Waits for the next request, or until the task is cancelled.
  package func awaitRequest() async { await requests.wait(after: requests.count) }

  package func grant() { isGranted.store(true, ordering: .relaxed) }
}
