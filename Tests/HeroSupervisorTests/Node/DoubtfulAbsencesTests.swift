import Testing

@testable import Alerts

struct DoubtfulAbsencesTests {
  /// The verdicts of 50 rounds that follow a long outage.
  private func verdicts(hadMajority: Bool = false, isPresent: Bool, run: UInt64 = 1) -> [DoubtfulAbsences.Verdict?] {
    var doubts = DoubtfulAbsences()
    let absent = DoubtfulAbsences.Subject(isPresent: false, run: 1)
    for _ in 0..<500 { _ = doubts.round(pending: ["a": absent], hasMajority: hadMajority, reachesReceiver: false) }
    let subject = DoubtfulAbsences.Subject(isPresent: isPresent, run: run)
    return (0..<50).map { _ in doubts.round(pending: ["a": subject], hasMajority: false, reachesReceiver: true)["a"] }
  }

  @Test func `an alert about a member that kept running is never sent`() {
    let all = verdicts(isPresent: true)
    #expect(!all.contains(nil))
    #expect(all[49] == .drop)
  }

  @Test func `an alert about a member that stays down is only delayed`() {
    let all = verdicts(isPresent: false)
    #expect(all[0] == .hold)
    #expect(all[49] == nil)
  }

  @Test(arguments: [true, false])
  func `a node that has lost all peers waits before its first request`(returns: Bool) {
    var doubts = DoubtfulAbsences()
    let all = (0..<50).map { round in
      let subject = DoubtfulAbsences.Subject(isPresent: returns && round > 15, run: 1)
      return doubts.round(
        pending: ["a": subject], hasMajority: subject.isPresent, isAlone: !subject.isPresent, reachesReceiver: true)[
          "a"]
    }
    #expect(all[..<29].allSatisfy { $0 == .hold })
    #expect(all[35...].allSatisfy { $0 == (returns ? .drop : nil) })
  }

  @Test func `a doubt outlasts the displacement of its record`() {
    var doubts = DoubtfulAbsences()
    _ = doubts.round(pending: ["a": .init(isPresent: false, run: 1)], hasMajority: false, reachesReceiver: false)
    _ = doubts.round(pending: [:], hasMajority: true, reachesReceiver: true)
    let verdicts = doubts.round(
      pending: ["a": .init(isPresent: true, run: 1)], hasMajority: true, reachesReceiver: true)
    #expect(verdicts == ["a": .hold])
  }

  @Test func `a restart or a majority leaves no doubt`() {
    #expect(verdicts(isPresent: true, run: 2)[0] == nil)
    #expect(verdicts(hadMajority: true, isPresent: true)[0] == nil)
  }
}
