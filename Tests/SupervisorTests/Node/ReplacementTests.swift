import TestKit
import Testing

@testable import Gossip
@testable import Maintenance
@testable import Registry

@Suite struct ReplacementTests {
  /// Times are in seconds; the new node starts at 1000.
  private static func member(_ name: String, _ state: MemberState, started: Int = 0, since: Int = 1000) -> Member {
    let profile = MemberProfile(address: MemberAddress("127.0.0.1:1"), startedAt: UInt64(started) * 1000)
    return Member(
      name: MemberName(name), profile: profile, incarnation: Incarnation(1), state: state, since: .seconds(since))
  }

  private static func vacancy(_ member: Member, successor: String? = nil) -> Replacement.Vacancy {
    Replacement.Vacancy(member, successor: successor.map(MemberName.init), isSuitable: true)
  }

  private let me = member("new", .alive, started: 1000)

  @Test(arguments: [
    // What the node sees when it joins, what becomes of that member, and whether it is replaced.
    (member("a", .failed, started: 995, since: 998), member("a", .failed, started: 995, since: 998), true),
    (member("a", .failed, since: 10), member("a", .failed, since: 10), true),
    (member("a", .alive), member("a", .failed, since: 1200), false),
    (member("a", .alive), member("a", .suspect, since: 1200), false),
    (member("a", .suspect), member("a", .failed, since: 1010), true),
    (member("a", .failed, since: 10), member("a", .failed, started: 1100, since: 1200), false),
    (member("a", .alive, started: 990), member("a", .left, started: 990, since: 1200), false),
    (member("a", .alive), member("a", .left, since: 1200), true),
    (member("a", .left, since: 900), member("a", .left, since: 900), true),
    (member("a", .left, since: 300), member("a", .left, since: 300), false),
    (member("a", .alive, started: 990), member("a", .failed, started: 990, since: 1200), false),
    (member("b", .alive), member("a", .failed, started: 1100, since: 1200), false),
  ])
  func `a new node replaces an older member`(first: Member, later: Member, isReplaced: Bool) throws {
    var replacement = try #require(Replacement(by: me, among: [first], predecessor: nil))
    #expect((replacement.choose(among: [Self.vacancy(later)]) != nil) == isReplaced)
    #expect(!replacement.isOver(at: .seconds(1600)) && replacement.isOver(at: .seconds(1601)))
  }

  @Test func `it needs the member's labels, and prefers a failed member to one that left`() throws {
    let vacancies = [
      Replacement.Vacancy(Self.member("gpu", .failed), successor: nil, isSuitable: false),
      Self.vacancy(Self.member("left", .left)), Self.vacancy(Self.member("lost", .failed, since: 1100)),
    ]
    var replacement = try #require(Replacement(by: me, among: vacancies.map(\.member), predecessor: nil))
    #expect(replacement.choose(among: vacancies)?.name == MemberName("lost"))
  }

  @Test func `a reused name replaces its former holder, unless another node has`() throws {
    let former = Self.member("new", .failed)
    #expect(Replacement(by: me, among: [], predecessor: Self.vacancy(former)) == nil)
    let absent = ["a", "b", "c"].map { Self.member($0, .failed) }
    var free = try #require(Replacement(by: me, among: absent, predecessor: Self.vacancy(former, successor: "other")))
    let (old, open) = (Self.vacancy(Self.member("a", .failed), successor: "new"), Self.member("b", .failed))
    #expect(free.choose(among: [old, Self.vacancy(open)]) == open)
    #expect(
      free.choose(among: [old, Self.vacancy(open, successor: "new"), Self.vacancy(Self.member("c", .failed))]) == nil)
  }

  /// Each node sees its own record at once and the others' late, and the last one written wins.
  @Test func `concurrent nodes each end up with a member of their own`() throws {
    var random = TestSeed.generator()
    for _ in 0..<300 {
      let lost = (0..<Int.random(in: 1...5, using: &random)).map { Self.member("old\($0)", .failed) }
      let names = (0..<Int.random(in: 1...5, using: &random)).map { "new\($0)" }
      var nodes = try names.map {
        try #require(Replacement(by: Self.member($0, .alive, started: 1000), among: lost, predecessor: nil))
      }
      var records: [MemberName: String] = [:]
      var views = names.map { _ in records }
      for step in 0..<400 {
        let index = Int.random(in: names.indices, using: &random)
        if step >= 50 || Bool.random(using: &random) { views[index] = records }
        guard let member = nodes[index].choose(among: lost.map { Self.vacancy($0, successor: views[index][$0.name]) })
        else { continue }
        (records[member.name], views[index][member.name]) = (names[index], names[index])
      }
      #expect(records.count == min(lost.count, names.count) && Set(records.values).count == records.count)
    }
  }
}
