import Supervisor
import Testing

struct LeaseLossesTests {
  @Test(arguments: [(4, "a longer lease does not help"), (100, "would have kept it running")])
  func `a longer lease is advised only if the lease has run out`(gapSeconds: Int, remedy: String) {
    let (start, lease) = (ContinuousClock.now, Duration.seconds(120))
    let back = start + .seconds(gapSeconds)
    var losses = LeaseLosses()
    losses.noteRenewal(at: start, until: start + lease)
    losses.noteKilledWork()
    losses.noteRenewal(at: back, until: back + lease)
    #expect(losses.problems(at: back).map { $0.remedy.contains(remedy) } == [true])
  }
}
