import TestKit

@testable import Gossip
@testable import JobModel
@testable import Placement

// Nodes of a cluster with embedded stores, each with its own view of members and claims, which arrive late, in any order,
// or never. They do what `Ownership.actions` says, while nodes crash, return and are cut off, and while runners are
// registered, removed and moved. What the product does around these decisions (`PlacementLoop`) is done
// here in one step; what is checked is what the nodes host, which the value under test does not decide by itself.

struct PlacementModel {
  /// A rule that the model breaks, to show that it is needed.
  enum Fault: CaseIterable {
    /// Whoever loses a runner goes on hosting it.
    case keepsLost
    /// An adopter takes what its owner had, without a higher epoch.
    case keepsEpoch
    /// A queue that is on two nodes stays there.
    case leavesSplits
  }

  struct Node {
    let name: NodeName
    var ownership: Ownership
    /// What gossip keeps, also on disk.
    var claims: [RunnerName: RunnerClaim] = [:]
    /// What lives here; on disk, too.
    var hosted: [RunnerName: RegisteredRunner] = [:]
    var isUp = true
    var isDrained = false
    var metWhenJoining: Set<MemberName> = []
    var started: ContinuousClock.Instant
    /// Nodes with the same number can reach each other.
    var side = 0
  }

  static let queues = (0..<4).map { QueueName(trusted: "q\($0)") }
  private static let configured = [RunnerName(trusted: "c0"): queues[0], RunnerName(trusted: "c1"): queues[1]]

  private let fault: Fault?
  private var random: SplitMix
  private(set) var nodes: [Node] = []
  private var now = ContinuousClock.now
  private var revision: UInt64 = 0
  private var runnerCount = 0
  private(set) var actionCount = 0
  private(set) var log: [String] = []

  init(seed: UInt64, fault: Fault? = nil) {
    random = SplitMix(state: seed)
    self.fault = fault
    for number in 1...Int.random(in: 3...5, using: &random) {
      let name = NodeName(trusted: "n\(number)")
      nodes.append(Node(name: name, ownership: Ownership(me: name, preferences: [:]), started: now))
    }
    for index in nodes.indices where Bool.random(using: &random) || index == 0 { start(index) }
  }

  // MARK: The cluster

  private func canReach(_ a: Int, _ b: Int) -> Bool {
    nodes[a].isUp && nodes[b].isUp && nodes[a].side == nodes[b].side
  }

  /// What a node believes of another by now.
  private mutating func detect(_ observer: Int, _ other: Int) {
    guard nodes[observer].isUp else { return }
    let isKnown = nodes[observer].ownership.members[nodes[other].name.member] != nil
    let isThere = observer == other || canReach(observer, other)
    guard isKnown || isThere else { return }
    var profile = MemberProfile(address: MemberAddress("127.0.0.1:1"))
    profile.isDraining = nodes[other].isDrained
    nodes[observer].ownership.learn(
      Member(
        name: nodes[other].name.member, profile: profile, incarnation: Incarnation(1),
        state: isThere ? .alive : .failed, since: .zero))
  }

  /// One member hears what another has to say of a runner.
  private mutating func tell(_ claim: RunnerClaim, to index: Int) {
    let name = RunnerName(trusted: claim.runner)
    if let known = nodes[index].claims[name], !claim.overrides(known) { return }
    nodes[index].claims[name] = claim
    nodes[index].ownership.learn(claim, at: now)
    // `PlacementLoop.learn` gives up what it hears to be another's.
    if claim.owner != nodes[index].name.member || claim.state == .removed { giveUp(index, name) }
  }

  private mutating func giveUp(_ index: Int, _ name: RunnerName) {
    if fault != .keepsLost { nodes[index].hosted[name] = nil }
  }

  private mutating func exchange(_ a: Int, _ b: Int) {
    guard a != b, canReach(a, b) else { return }
    for claim in nodes[a].claims.values.sorted(by: { $0.runner < $1.runner }) { tell(claim, to: b) }
    for claim in nodes[b].claims.values.sorted(by: { $0.runner < $1.runner }) { tell(claim, to: a) }
  }

  // MARK: What a node does

  private mutating func start(_ index: Int) {
    nodes[index].isUp = true
    nodes[index].isDrained = false
    nodes[index].started = now
    nodes[index].ownership = Ownership(me: nodes[index].name, preferences: [:])
    detect(index, index)
    for claim in nodes[index].claims.values { nodes[index].ownership.learn(claim, at: now) }
    // Joining: it meets whom it can reach, and hears what they know.
    for other in nodes.indices where other != index && canReach(index, other) {
      detect(index, other)
      exchange(index, other)
    }
    nodes[index].metWhenJoining = Set(nodes[index].ownership.members.keys)
    // What is still its own it says again.
    for (name, runner) in nodes[index].hosted.sorted(by: { $0.key < $1.key }) {
      if let claim = nodes[index].claims[name], claim.owner != nodes[index].name.member || claim.state == .removed {
        giveUp(index, name)
      } else {
        publish(index, runner)
      }
    }
    log.append("start \(nodes[index].name)")
  }

  /// Says what it owns, to itself and to those who hear it at once.
  private mutating func publish(_ index: Int, _ runner: RegisteredRunner, isRemoved: Bool = false) {
    revision += 1
    let claim = RunnerClaim(
      runner: runner.name.rawValue, queue: runner.queue.rawValue, owner: nodes[index].name.member, epoch: runner.epoch,
      revision: revision, state: isRemoved ? .removed : .running)
    tell(claim, to: index)
    for other in nodes.indices
    where other != index && canReach(index, other) && Int.random(in: 0..<4, using: &random) > 0 {
      tell(claim, to: other)
    }
  }

  private mutating func host(_ index: Int, _ entries: [RegisteredRunner]) {
    for entry in entries where entry.epoch >= nodes[index].ownership.nextEpoch(entry.name) {
      nodes[index].hosted[entry.name] = entry
      publish(index, entry)
      if nodes[index].ownership.claims[entry.name]?.owner != nodes[index].name.member { giveUp(index, entry.name) }
    }
  }

  private mutating func move(_ index: Int, _ queue: QueueName, to target: NodeName) {
    let me = nodes[index].name.member
    guard let other = nodes.firstIndex(where: { $0.name == target }), other != index, canReach(index, other),
      !nodes[other].isDrained
    else { return }
    let mine = nodes[index].ownership.claims.filter { $0.value.queue == queue.rawValue && $0.value.owner == me }
    host(other, mine.sorted { $0.key < $1.key }.map { RegisteredRunner(next: $0.value, $0.key) })
    for name in mine.keys.sorted() {
      if let claim = nodes[other].claims[name], claim.owner != me { tell(claim, to: index) }
    }
  }

  /// What a node would do now.
  func actions(_ index: Int) -> [PlacementAction] {
    let node = nodes[index]
    guard node.isUp else { return [] }
    var state = PlacementState(hosted: node.hosted.mapValues(\.epoch), configured: Self.configured)
    if node.started.duration(to: now) < .seconds(30) {
      state.newcomers = Set(node.ownership.members.keys).subtracting(node.metWhenJoining)
    }
    return node.ownership.failovers(state, at: now) + node.ownership.placements(state)
  }

  private mutating func act(_ index: Int) {
    for action in actions(index) {
      actionCount += 1
      log.append("\(nodes[index].name): \(action)")
      switch action {
      case .release(let name, _, _), .end(let name):
        if nodes[index].ownership.claims[name]?.owner != nodes[index].name.member { giveUp(index, name) }
      case .host(let entries, let cause):
        // Its owner may be back since this was decided.
        let due = entries.filter { cause != .adopted || nodes[index].ownership.isOrphan($0.name) }
        guard fault == .keepsEpoch, cause == .adopted else {
          host(index, due)
          continue
        }
        for var entry in due {
          entry.epoch -= 1
          nodes[index].hosted[entry.name] = entry
          publish(index, entry)
        }
      case .move(let queue, let target): if fault != .leavesSplits { move(index, queue, to: target) }
      }
    }
  }

  // MARK: Histories

  /// One random step.
  mutating func disturb() {
    now += .milliseconds(Int.random(in: 1...3000, using: &random))
    let index = Int.random(in: nodes.indices, using: &random)
    let other = Int.random(in: nodes.indices, using: &random)
    switch Int.random(in: 0..<100, using: &random) {
    case 0..<4 where nodes[index].isUp:
      nodes[index].isUp = false
      log.append("crash \(nodes[index].name)")
    case 4..<12 where !nodes[index].isUp: start(index)
    case 12..<16:
      nodes[index].side = 1 - nodes[index].side
      log.append("side \(nodes[index].name) \(nodes[index].side)")
    case 16..<24 where nodes[index].isUp:
      let runner = RegisteredRunner(
        name: RunnerName(trusted: "r\(runnerCount)"), queue: Self.queues.randomElement(using: &random)!)
      runnerCount += 1
      log.append("register \(runner.name) \(runner.queue) at \(nodes[index].name)")
      host(index, [runner])
    case 24..<27 where nodes[index].isUp:
      guard var runner = nodes[index].hosted.values.sorted(by: { $0.name < $1.name }).randomElement(using: &random),
        nodes[index].ownership.claims[runner.name]?.owner == nodes[index].name.member
      else { return }
      log.append("remove \(runner.name) at \(nodes[index].name)")
      runner.epoch = nodes[index].ownership.nextEpoch(runner.name)
      nodes[index].hosted[runner.name] = nil
      publish(index, runner, isRemoved: true)
    case 27..<30 where nodes[index].isUp:
      nodes[index].isDrained.toggle()
      log.append("drained \(nodes[index].name) \(nodes[index].isDrained)")
      detect(index, index)
      for queue in Self.queues where nodes[index].isDrained {
        guard let successor = nodes[index].ownership.place(queue, besides: nodes[index].name) else { continue }
        move(index, queue, to: successor)
      }
    case 30..<33 where nodes[index].isUp: move(index, Self.queues.randomElement(using: &random)!, to: nodes[other].name)
    case 33..<55: detect(index, other)
    case 55..<75: exchange(index, other)
    default: act(index)
    }
  }

  /// All but one are back, perhaps, and hear of each other, again and again; one at least takes runners.
  /// - Returns: whether they come to rest.
  mutating func rest() -> Bool {
    let gone = nodes.indices.first { !nodes[$0].isUp && Bool.random(using: &random) }
    for index in nodes.indices {
      nodes[index].side = 0
      if !nodes[index].isUp, index != gone { start(index) }
    }
    if !nodes.contains(where: { $0.isUp && !$0.isDrained }) {
      nodes[nodes.firstIndex { $0.isUp }!].isDrained = false
    }
    for round in 0..<50 {
      now += .seconds(20)
      for index in nodes.indices {
        for other in nodes.indices {
          detect(index, other)
          exchange(index, other)
        }
      }
      // An owner that nobody knows is waited for at first.
      if round > 1, nodes.indices.allSatisfy({ actions($0).isEmpty }) { return true }
      for index in nodes.indices { act(index) }
    }
    return false
  }

  /// What must hold at rest.
  var violations: [String] {
    var found: [String] = []
    let isComplete = nodes.allSatisfy(\.isUp)
    let nodes = nodes.filter(\.isUp)
    let claims = nodes[0].claims
    for node in nodes where node.claims != claims {
      found.append("\(node.name) knows other claims than \(nodes[0].name)")
    }
    var places: [QueueName: Set<NodeName>] = [:]
    for (name, claim) in claims {
      let hosts = nodes.filter { $0.hosted[name] != nil }.map(\.name)
      let expected = claim.state == .removed ? [] : [claim.ownerName]
      if hosts != expected { found.append("\(name) lives at \(hosts), and belongs to \(expected)") }
      if claim.state != .removed { places[QueueName(trusted: claim.queue), default: []].insert(claim.ownerName) }
    }
    let drained = Set(nodes.filter(\.isDrained).map(\.name))
    for (queue, owners) in places where owners.count > 1 && !owners.isSubset(of: drained) {
      found.append("\(queue) is at \(owners)")
    }
    for name in Self.configured.keys where claims[name] == nil { found.append("\(name) is nowhere") }
    // One that only a dead node has heard of is nowhere until that node is back.
    for number in 0..<runnerCount where isComplete && claims[RunnerName(trusted: "r\(number)")] == nil {
      found.append("r\(number) is lost")
    }
    return found.sorted()
  }
}
