import Glibc
import Testing

@testable import Gossip
@testable import JobModel
@testable import Placement

/// Who shall own what: the rules alone, without a cluster.
@Suite(.timeLimit(.minutes(5))) struct OwnershipTests {
  private func member(
    _ name: String, _ state: MemberState = .alive, isDraining: Bool = false, zone: String = ""
  ) -> Member {
    var profile = MemberProfile(address: MemberAddress("127.0.0.1:1"), zone: zone)
    profile.isDraining = isDraining
    return Member(name: MemberName(name), profile: profile, incarnation: Incarnation(1), state: state, since: .zero)
  }

  private func claim(_ runner: String, _ queue: String, _ owner: String, epoch: UInt64 = 1) -> RunnerClaim {
    RunnerClaim(runner: runner, queue: queue, owner: MemberName(owner), epoch: epoch, revision: 1, state: .running)
  }

  private func ownership(_ me: String, _ members: [Member], _ claims: [RunnerClaim] = []) -> Ownership {
    var ownership = Ownership(
      me: NodeName(trusted: me), preferences: [QueueName(trusted: "wish"): NodeName(trusted: "n2")])
    for member in members { ownership.learn(member) }
    for claim in claims { ownership.learn(claim, at: .now) }
    return ownership
  }

  @Test func `a drained node passes on the queues that it still owns`() {
    let claims = [claim("a", "q", "n1"), claim("b", "other", "n2")]
    let moves = ownership("n1", [member("n1", isDraining: true), member("n2")], claims).placements(PlacementState())
    #expect(moves == [.move(QueueName(trusted: "q"), to: NodeName(trusted: "n2"))])
    #expect(ownership("n1", [member("n1", isDraining: true)], claims).placements(PlacementState()) == [])
  }

  @Test(arguments: ["n1", "n2", "n3"]) func `after a move of the store, only its importer claims a runner`(me: String) {
    let imported = (0..<20).map { number in
      let runner = RegisteredRunner(name: RunnerName(trusted: "r\(number)"), queue: QueueName(trusted: "q\(number)"))
      var owned = OwnedRunner(runner: runner, owner: NodeName(trusted: "n1"), isAlive: false, isMine: false)
      owned.isUnclaimed = true
      return owned
    }
    let view = ownership(me, ["n1", "n2", "n3"].map { member($0) })
    var state = PlacementState()
    #expect((1..<20).contains(view.due(imported, state).count))
    state.keepsImportedOwners = true
    #expect(view.due(imported, state).count == (me == "n1" ? 20 : 0))
  }

  @Test func `what a dead node owned goes to exactly one survivor, the same in all views, with the next epoch`() {
    let claims = (0..<60).map { claim("r\($0)", "q\($0)", "dead", epoch: 7) }
    let members = [member("dead", .failed), member("n1"), member("n2"), member("n3")]
    var adopted: [RunnerName] = []
    for me in ["n1", "n2", "n3"] {
      let mine = ownership(me, members, claims).adoptions(at: .now)
      #expect(mine.count > 5, "an even spread")
      #expect(mine.allSatisfy { $0.epoch == 8 && !$0.isStopped })
      adopted += mine.map(\.name)
    }
    #expect(adopted.count == 60 && Set(adopted).count == 60)
  }

  @Test func `each zone gets as many queues as another, and the loss of a node moves no others`() {
    let big = (1...4).map { member("a\($0)", zone: "a") }
    func places(_ members: [Member]) -> [String] {
      let ownership = ownership("a1", members)
      return (0..<400).map { ownership.place(QueueName(trusted: "q\($0)"))!.rawValue }
    }
    let before = places(big + [member("b1", zone: "b")])
    #expect((150...250).contains(before.count { $0 == "b1" }))
    #expect((1...4).allSatisfy { node in (20...90).contains(before.count { $0 == "a\(node)" }) })
    let after = places(big.dropLast() + [member("a4", .failed, zone: "a"), member("b1", zone: "b")])
    #expect(zip(before, after).allSatisfy { $0 == $1 || $0 == "a4" && $1.hasPrefix("a") })
  }

  /// What a value costs, in processor time of this thread, as nothing in between waits.
  private func cost(_ body: () -> Void) -> Double {
    func now() -> Double {
      var time = timespec()
      clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
      return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
    let start = now()
    body()
    return now() - start
  }

  @Test func `what follows from a death costs in proportion to the number of runners`() {
    let members = [member("dead", .failed), member("n1"), member("n2"), member("n3")]
    let costs = [1000, 8000].map { count in
      let claims = (0..<count).map { claim("r\($0)", "q\($0)", $0.isMultiple(of: 2) ? "dead" : "n1") }
      var ownership = ownership("n1", members, claims)
      return cost {
        #expect(ownership.adoptions(at: .now).count > count / 10)
        #expect(ownership.splits.isEmpty && ownership.hasOrphans && ownership.names.count == count)
      }
    }
    // Eight times as many; looking through all of them for each would cost 64 times as much.
    #expect(costs[1] < 8 * 3 * costs[0] + 0.05, "\(costs)")
  }

  @Test func `a queue lives where its runners find what they require, and rather where they prefer`() throws {
    func demand(_ required: [String], _ preferred: [String] = []) -> NodeDemand {
      var demand = NodeDemand()
      (demand.required, demand.preferred) = (required.map { NodeTerm($0)! }, preferred.map { NodeTerm($0)! })
      return demand
    }
    let labels = [
      "n1": ["zone=east"], "n2": ["gpu=a100", "zone=east"], "n3": ["gpu", "zone=west"], "n4": ["gpu", "spot"],
    ]
    func view(_ me: String, _ demands: [NodeDemand], dead: Set<String> = []) -> Ownership {
      var view = ownership(
        me, labels.keys.map { member($0, dead.contains($0) ? .failed : .alive) },
        [claim("a", "q", "n1"), claim("b", "q", "n1")])
      for (node, labels) in labels { view.learn(NodeLabels(labels), of: MemberName(node)) }
      for (name, demand) in zip(["a", "b"], demands) { view.learn(demand, of: RunnerName(trusted: name), queue: nil) }
      return view
    }
    let queue = QueueName(trusted: "q")
    #expect(
      view("n1", [demand(["gpu", "!spot"]), demand(["zone!=west"])]).misplacedQueues.map(\.place.rawValue) == ["n2"])
    #expect(view("n1", [demand(["gpu"], ["zone=west"])]).place(queue)?.rawValue == "n3")
    #expect(view("n1", [demand([], ["zone=west"])]).misplacedQueues.isEmpty)
    // With its node gone, one that fits takes it; without any, one of the others, which keeps its jobs.
    let all = ["n2", "n3", "n4"].map { view($0, [demand(["gpu=a100"])], dead: ["n1"]) }
    #expect(all.map { $0.adoptions(at: .now).count } == [2, 0, 0])
    let none = view("n3", [demand(["gpu=a100"])], dead: ["n1", "n2"])
    let other = view("n4", [demand(["gpu=a100"])], dead: ["n1", "n2"])
    #expect(none.adoptions(at: .now).count + other.adoptions(at: .now).count == 2 && none.misplacedQueues.isEmpty)
    for wrong in ["", "!", "a b", "=x", "!a!=b", "a,b", "é", String(repeating: "x", count: 65)] {
      #expect(NodeTerm(wrong) == nil, "\(wrong)")
    }
    for right in ["gpu", "!gpu", "zone=rack 7", "zone!=rack 7"] { #expect(NodeTerm(right)?.text == right) }
    #expect(!NodeLabels.isLabel("!gpu") && NodeLabels.isLabel("a/b.c=1=2"))
  }

  @Test func `who has a queue follows each change of a claim`() {
    var ownership = ownership("n1", [member("n1"), member("n2")], [claim("a", "q", "n2"), claim("b", "q", "n2")])
    #expect(ownership.owner(of: QueueName(trusted: "q"))?.rawValue == "n2")
    ownership.learn(claim("a", "q", "n1", epoch: 2), at: .now)
    ownership.learn(claim("b", "other", "n2", epoch: 2), at: .now)
    #expect(ownership.owner(of: QueueName(trusted: "q"))?.rawValue == "n1")
    #expect(ownership.owner(of: QueueName(trusted: "other"))?.rawValue == "n2")
    var removed = claim("a", "q", "n1", epoch: 3)
    removed.state = .removed
    ownership.learn(removed, at: .now)
    ownership.learn(removed, at: .now)
    #expect(ownership.owner(of: QueueName(trusted: "q")) == nil)
  }

  @Test func `runners of one queue stay together, with those that have an owner`() {
    let members = [member("dead", .left), member("n1"), member("n2"), member("n3")]
    let claims = [claim("a", "q", "dead"), claim("b", "q", "dead"), claim("c", "q", "n2")]
    #expect(ownership("n1", members, claims).adoptions(at: .now).isEmpty)
    #expect(ownership("n3", members, claims).adoptions(at: .now).isEmpty)
    #expect(Set(ownership("n2", members, claims).adoptions(at: .now).map(\.name.rawValue)) == ["a", "b"])
  }

  @Test func `a suspect keeps its runners, and nodes that drain get none`() {
    let suspect = ownership("n1", [member("n1"), member("n2", .suspect)], [claim("r", "q", "n2")])
    #expect(suspect.adoptions(at: .now).isEmpty && !suspect.hasOrphans)
    let draining = [member("dead", .failed), member("n1", isDraining: true), member("n2")]
    #expect(ownership("n1", draining, [claim("r", "q", "dead")]).adoptions(at: .now).isEmpty)
    #expect(ownership("n2", draining, [claim("r", "q", "dead")]).adoptions(at: .now).count == 1)
  }

  @Test func `a queue of which a drained node still has runners goes on elsewhere, and nothing is sent to that node`() {
    let members = [member("dead", .failed), member("n1", isDraining: true), member("n2")]
    let claims = [claim("a", "q", "n1"), claim("b", "q", "dead"), claim("c", "split", "n1"), claim("d", "split", "n2")]
    #expect(ownership("n2", members, claims).adoptions(at: .now).map(\.name.rawValue) == ["b"])
    #expect(ownership("n2", members, claims).splits.isEmpty)
    #expect(ownership("n1", members, claims).splits.map(\.keeper.rawValue) == ["n2"])
  }

  @Test func `a member that no other can call gets no runners, as long as another can have them`() {
    let members = [member("dead", .failed), member("n1"), member("n2"), member("n3")]
    let claims = (0..<30).map { claim("r\($0)", "q\($0)", "dead") }
    let adopted = ["n1", "n2", "n3"].map { me in
      var one = ownership(me, members, claims)
      one.isolated = [MemberName("n1")]
      return one.adoptions(at: .now).count
    }
    #expect(adopted[0] == 0 && adopted[1] + adopted[2] == 30)
    // Where nobody can call anybody, each is as good as the next.
    let apart = ["n1", "n2", "n3"].map { me in
      var one = ownership(me, members, claims)
      one.isolated = Set(["n1", "n2", "n3"].map { MemberName($0) })
      return one.adoptions(at: .now).count
    }
    #expect(apart.allSatisfy { $0 > 0 } && apart.reduce(0, +) == 30)
  }

  @Test func `an owner that no other can call gives its runners away only to members that can call each other`() {
    func gives(_ members: [Member], isolated: [String]) -> Bool {
      var one = ownership("n1", [member("n1")] + members)
      one.isolated = Set(isolated.map { MemberName($0) })
      return one.hasCallableSuccessors
    }
    let peers = [member("n2"), member("n3")]
    #expect(gives(peers, isolated: ["n1"]))
    #expect(!gives(peers, isolated: ["n1", "n2", "n3"]), "TCP is dropped everywhere")
    #expect(!gives(peers, isolated: ["n1", "n3"]), "n2 can call nobody either, and has not said so yet")
    #expect(!gives([member("n2")], isolated: ["n1"]), "a cluster of two: the other cannot be called either")
    #expect(!gives([member("n2"), member("n3", .failed)], isolated: ["n1"]))
    #expect(!gives([], isolated: ["n1"]), "it is alone")
    let drained = [member("n2", isDraining: true), member("n3", isDraining: true)]
    #expect(!gives(drained, isolated: ["n1"]), "nobody takes runners")
    #expect(gives(drained + [member("n4")], isolated: ["n1"]))
  }

  @Test func `an owner that nobody knows yet is waited for`() {
    var early = ownership("n1", [member("n1")], [claim("r", "q", "new")])
    #expect(early.adoptions(at: .now).isEmpty && early.hasOrphans)
    early.learn(member("new"))
    #expect(!early.hasOrphans)
    early.learn(member("new", .failed))
    #expect(early.adoptions(at: .now).count == 1)
  }

  @Test func `a queue goes where the configuration wishes, as long as that node is there`() {
    let all = ownership("n1", [member("n1"), member("n2"), member("n3")])
    #expect(all.place(QueueName(trusted: "wish"))?.rawValue == "n2")
    #expect(all.place(QueueName(trusted: "wish"), besides: NodeName(trusted: "n2"))?.rawValue != "n2")
    let without = ownership("n1", [member("n1"), member("n2", .failed)])
    #expect(without.place(QueueName(trusted: "wish"))?.rawValue == "n1")
  }

  @Test func `of a queue on two nodes the one that does not keep it gives its part away`() {
    let members = [member("n1"), member("n2")]
    let claims = [claim("a", "q", "n1"), claim("b", "q", "n2")]
    let splits = ["n1", "n2"].map { ownership($0, members, claims).splits.map(\.keeper.rawValue) }
    #expect(splits == [["n2"], []] || splits == [[], ["n1"]])
  }

  @Test func `a removed runner is gone, and its next life has a higher epoch`() {
    var one = ownership("n1", [member("n1")], [claim("r", "q", "n1", epoch: 4)])
    var tombstone = claim("r", "q", "n1", epoch: 5)
    tombstone.state = .removed
    one.learn(tombstone, at: .now)
    #expect(one.names.isEmpty && one.isRemoved(RunnerName(trusted: "r")))
    #expect(one.nextEpoch(RunnerName(trusted: "r")) == 6)
    #expect(one.nextEpoch(RunnerName(trusted: "other")) == 1)
  }

  @Test func `members that the cluster has forgotten are not missed any more`() {
    var one = ownership("n1", [member("n1"), member("gone", .failed)])
    #expect(one.absent.map(\.rawValue) == ["gone"])
    one.keep([member("n1")])
    #expect(one.absent.isEmpty)
  }
}
