import EventLoop
import Testing

@testable import JobModel
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct NodeLifecycleTests {
  @Test func `clients are refused from the start of a shutdown, peers only once jobs stop starting`() throws {
    let lifecycle = NodeLifecycle()
    #expect(throws: SupervisorError.joining) { try lifecycle.requireOpen() }
    lifecycle.enter(.open)
    lifecycle.suspend("no lease")
    #expect(throws: SupervisorError.store(.unavailable("no lease"))) { try lifecycle.requireOpen() }
    #expect(lifecycle.unreadiness == "no lease")
    lifecycle.resume()
    try lifecycle.requireOpen()
    lifecycle.enter(.leaving)
    #expect(throws: SupervisorError.stopping) { try lifecycle.requireOpen() }
    try lifecycle.refuseIfStopping()
    lifecycle.enter(.stopping)
    #expect(throws: SupervisorError.stopping) { try lifecycle.refuseIfStopping() }
  }
}
