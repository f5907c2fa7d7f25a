import EventLoop
import TestKit
import Testing

@testable import Gossip
@testable import JobModel
@testable import Placement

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

  @Test func `a wait for other peers outlasts other changes, and ends with a new peer or the shutdown`() async throws {
    try await withLoop { loop in
      let view = ClusterView(Ownership(me: NodeName(trusted: "n"), preferences: [:]), on: loop)
      let (timer, woken) = (Timer(on: loop), Promise<Void>(on: loop))
      defer { timer.close() }
      Task(executorPreference: loop) {
        await view.peerChange(from: [])
        woken.resolve(())
      }
      await loop.yieldToIO()
      view.changed()
      await loop.yieldToIO()
      #expect(woken.current == nil)
      let profile = MemberProfile(address: MemberAddress("127.0.0.1:1"), zone: "")
      view.learn(
        Member(name: MemberName("m"), profile: profile, incarnation: Incarnation(1), state: .alive, since: .zero))
      view.changed()
      #expect(await woken.valueUnlessCancelled() != nil)
      timer.schedule(after: .milliseconds(1)) { view.end() }
      await view.peerChange(from: [NodeName(trusted: "m")])
    }
  }
}
