import Synchronization

/// Whether a client has closed or half-closed its connection. Use it on the loop.
package final class HangUp: Sendable {
  private let isNoted = Atomic(false)
  /// Signalled at the hang-up. A long poll may signal it for its own events too, and so await both in one task.
  package let changes: ChangeSignal

  package init(on loop: EventLoop) { changes = ChangeSignal(on: loop) }

  package var hasHappened: Bool { isNoted.load(ordering: .relaxed) }

  package func note() {
    isNoted.store(true, ordering: .relaxed)
    changes.signal()
  }

  package func waitUnlessCancelled() async {
    while !hasHappened, !Task.isCancelled { await changes.wait(after: changes.count) }
  }
}
