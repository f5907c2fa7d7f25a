import Testing

@testable import JobModel
@testable import Queueing

struct DeferredJobsTests {
  @Test func `a job whose delay ends still waits for its dependencies`() {
    var deferred = DeferredJobs()
    let ticket = sampleTicket(1) { ($0.runAt, $0.after) = (.now, [JobID(trusted: "other")]) }
    let wereSetAside = [deferred.setAside(ticket), deferred.setAside(sampleTicket(2))]
    #expect(wereSetAside == [true, false])
    #expect(deferred.endDelay(ticket.id) == nil)
    let timing = deferred.admit(ticket.id)?.timing.value
    #expect(timing?.after == [])
    #expect(timing?.notBefore == nil)
  }
}
