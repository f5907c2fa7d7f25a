import EventLoop
import TestKit
import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct ClusterViewTests {
  @Test func `a change wakes a waiter, and shutdown ends current and later waits`() async throws {
    try await withLoop { loop in
      let view = ClusterView(Ownership(me: NodeName(trusted: "n"), preferences: [:]), on: loop)
      // A timer cannot fire before this task has suspended.
      let timer = Timer(on: loop)
      defer { timer.close() }
      timer.schedule(after: .milliseconds(1)) { view.changed() }
      #expect(await view.change(within: .seconds(3600)))
      timer.schedule(after: .milliseconds(1)) { view.end() }
      for _ in 0..<2 { #expect(await !view.change(within: .seconds(3600))) }
    }
  }
}
