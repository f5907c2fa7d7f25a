import EventLoop
import JobModel

/// Lets the attempts of a window take turns in their slot, and gathers their reports into one list. Use it on the loop.
///
/// It closes after its last job, after `LeaseWindow.longestTime`, and at any report other than a brief success. The
/// attempt whose turn it is then continues like any other, and those behind it are released.
package final class AttemptWindow: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  package typealias Reports = [(index: Int, report: AttemptReport)]

  /// What the holder of the slot does for a window.
  package struct Host: Sendable {
    /// Whether another job may begin.
    let mayContinue: @Sendable () -> Bool
    /// Gives the slot to the job at an index, from the one before it.
    let passSlot: @Sendable (Int) -> Void
    /// Sends reports in one call, and returns which are recorded. Without it, all are reported singly.
    /// `vacated` is the index of the job that has the slot, if its report is among them.
    let deliver: (@Sendable (Reports, _ vacated: Int?) async -> [Bool])?

    package init(
      mayContinue: @escaping @Sendable () -> Bool, passSlot: @escaping @Sendable (Int) -> Void,
      deliver: (@Sendable (Reports, _ vacated: Int?) async -> [Bool])? = nil
    ) {
      (self.mayContinue, self.passSlot, self.deliver) = (mayContinue, passSlot, deliver)
    }
  }

  /// One attempt's view of its window.
  package struct Place: Sendable {
    fileprivate let window: AttemptWindow
    fileprivate let index: Int

    /// Returns `false` if the job is to be released.
    func awaitTurn() async -> Bool { await window.awaitTurn(index) }
    /// Returns whether the report has been recorded with the others. If not, the attempt has to send it itself.
    func finish(_ report: AttemptReport) async -> Bool { await window.finish(index, report) }
    /// Call it when the attempt is over, since it may have ended without a report.
    func leave() { window.leave(index) }
  }

  private let count: Int
  private let host: Host
  private let loop: EventLoop
  private let alarm: Alarm<ContinuousClock.Instant>
  private var deadline: ContinuousClock.Instant?
  /// The job that has the slot.
  private var current = 0
  private var isClosed = false
  private var reports: Reports = []
  private let turns: [Promise<Bool>]
  private let recorded: Promise<Set<Int>>

  package init(count: Int, on loop: EventLoop, _ host: Host) {
    (self.count, self.loop, self.host) = (count, loop, host)
    (alarm, recorded) = (Alarm(on: loop), Promise(on: loop))
    turns = (1..<count).map { _ in Promise(on: loop) }
  }

  package subscript(index: Int) -> Place { Place(window: self, index: index) }

  private func awaitTurn(_ index: Int) async -> Bool {
    if index > 0 { return await turns[index - 1].value() }
    deadline = .now + LeaseWindow.longestTime
    if count > 1, !isClosed { alarm.set(to: deadline, delay: { $0 - .now }, { [self] in close() }) }
    return true
  }

  private func finish(_ index: Int, _ report: AttemptReport) async -> Bool {
    if index == current {
      guard !isClosed, report.isBriefSuccess else {
        close()
        return false
      }
      reports.append((index, report))
      if current + 1 < count, deadline.map({ .now < $0 }) == true, host.mayContinue() {
        current += 1
        host.passSlot(current)
        turns[current - 1].resolve(true)
      } else {
        close(vacated: index)
      }
    }
    return await recorded.value().contains(index)
  }

  private func leave(_ index: Int) { if index >= current { close() } }

  private func close(vacated: Int? = nil) {
    guard !exchange(&isClosed, with: true) else { return }
    alarm.clear()
    for index in current + 1..<count {
      reports.append((index, AttemptReport(.released)))
      turns[index - 1].resolve(false)
    }
    guard let deliver = host.deliver, !reports.isEmpty else {
      recorded.resolve([])
      return
    }
    Task(executorPreference: loop) { [reports = exchange(&reports, with: []), recorded] in
      recorded.resolve(Set(zip(reports, await deliver(reports, vacated)).filter { $1 }.map(\.0.index)))
    }
  }
}

extension AttemptReport {
  /// Whether it is a success that is small enough to travel in a list, with all its output.
  fileprivate var isBriefSuccess: Bool {
    guard end.isSuccess, leftovers == nil, let output, !output.replacesPieces else { return false }
    return output.stdoutDropped + output.stderrDropped == 0 && output.stdout.count + output.stderr.count <= 4096
  }
}
