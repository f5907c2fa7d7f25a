@testable import Gossip

/// A cluster of nodes that follow `Majority` as `MajorityKeeper` and its users do, with one runner, one single service,
/// one schedule and one definition. Time passes in steps of 250 ms, and a node can freeze between any two.
struct MajorityModel {
  /// Each removes one rule.
  enum Fault: CaseIterable {
    case serviceOutlastsLease, trustsGossip, trustsRefusedPort, countsFromArrival, inheritsSilence, ignoresRefusal
    case resumesWithoutSync, ignoresOtherVoters, keepsVote, forgetsRestart, forgetsRestartVote
    case namesWithoutMajority, forgetsNames, editsWithoutReading, editsWithoutReplication
  }

  /// What gossip replicates, and a disk keeps.
  struct Facts {
    var voters: [Int: (version: Int, state: Voters.State)] = [:]
    var claim = (epoch: 1, owner: 0)
    /// The edits that the definition contains.
    var definition: (version: Int, edits: Set<Int>) = (0, [])
    var runs: [Int: UInt64] = [:]

    mutating func merge(_ other: Facts) {
      voters.merge(other.voters) { $0.version >= $1.version ? $0 : $1 }
      runs.merge(other.runs, uniquingKeysWith: max)
      if other.claim > claim { claim = other.claim }
      if other.definition.version > definition.version { definition = other.definition }
    }
  }

  struct Node {
    var facts = Facts()
    /// The firings that it stores, and those that each peer has asked for.
    var jobs: Set<Int> = []
    var heard: [Int: Set<Int>] = [:]
    var hasRestartMark = false

    /// `nil` while it is down.
    var majority: Majority?
    var run: UInt64 = 0
    var thaw = Duration.zero
    /// Set during a restart in place.
    var restart: (kept: Majority.Kept, end: Duration)?
    var hadLease = false
    var isOccupant = false
    var runsService = false
    var serviceDeadline: Duration?
    /// The epoch that it has decided to claim, and when.
    var adoption: (epoch: Int, owner: Int, at: Duration)?
  }

  enum Message {
    case request(Renewal)
    case response(Vote, Renewal)
  }

  static let length = Duration.seconds(20)
  static let step = Duration.milliseconds(250)

  let fault: Fault?
  var random: SeededGenerator
  var nodes: [Node]
  var now = Duration.seconds(1000)
  /// The directions in which packets do not pass.
  var cuts: Set<[Int]> = []
  var rejects = false
  private var messages: [(from: Int, to: Int, run: UInt64, sentAt: Duration, due: Duration, message: Message)] = []
  private var clock = 0
  private var lastGossip: [[Int]: Duration] = [:]
  /// The claims that a majority has had since before a time.
  private var spread: (epoch: Int, at: Duration) = (1, .zero)
  private var firings: [Int: Int] = [:]
  private var acknowledged: Set<Int> = []
  /// When votes have last changed hands without their holders' names, which is a stated limit.
  private var votesMoved = Duration.zero
  /// Set once nodes have acted on crashes alone, after which the crashed ones can form another side: a stated limit.
  private var hasActedAlone = false
  private(set) var violations: [String] = []
  private(set) var log: [String] = []
  private(set) var counts = (takeovers: 0, firings: 0, edits: 0, starts: 0)

  init(seed: UInt64, size: Int, fault: Fault? = nil, founders: Int? = nil) {
    (self.fault, random) = (fault, SeededGenerator(seed: seed))
    var facts = Facts()
    for node in 0..<(founders ?? size) { facts.voters[node] = (0, .voting) }
    nodes = (0..<size).map { Node(facts: $0 < founders ?? size ? facts : Facts()) }
    for node in 0..<(founders ?? size) { start(node) }
  }

  static func name(_ node: Int) -> MemberName { MemberName("n\(node)") }
  private static func index(_ name: MemberName) -> Int { Int(name.rawValue.dropFirst())! }

  func isAwake(_ node: Int) -> Bool { nodes[node].majority != nil && nodes[node].thaw <= now }
  func hasLease(_ node: Int) -> Bool { nodes[node].majority?.hasLease(at: now) == true }
  func serves(_ node: Int) -> Bool {
    isAwake(node) && nodes[node].majority!.suffice(names(peers(of: node)), at: now) && hasLease(node)
  }
  private func isLinked(_ a: Int, _ b: Int) -> Bool { !cuts.contains([a, b]) && !cuts.contains([b, a]) }
  private func peers(of node: Int) -> [Int] { nodes.indices.filter { $0 != node && isAwake($0) && isLinked(node, $0) } }
  private func names(_ nodes: [Int]) -> Set<MemberName> { Set(nodes.map(Self.name)) }
  private mutating func chance(_ odds: Int) -> Bool { Int.random(in: 0..<odds, using: &random) == 0 }
  private mutating func note(_ text: String) { log.append("\(now - .seconds(1000)): \(text)") }

  private mutating func violate(_ text: String) {
    note(text)
    violations.append(text)
  }

  // MARK: Histories

  static func history(_ seed: UInt64, _ fault: Fault? = nil) -> MajorityModel {
    // Small clusters have the most ties.
    let size = [2, 3, 3, 4, 2, 3, 5, 3, 4, 6, 3, 7][Int(seed % 12)]
    var model = MajorityModel(seed: seed, size: size, fault: fault, founders: seed.isMultiple(of: 5) ? 1 : size)
    model.run(for: .seconds(3))
    for _ in 0..<16 where model.violations.isEmpty {
      model.disturb()
      model.run(for: step * Int.random(in: 1...(model.chance(2) ? 8 : 120), using: &model.random))
    }
    return model
  }

  /// Repairs everything, and returns whether all nodes then serve, without any violation.
  mutating func recovers() -> Bool {
    cuts = []
    run(for: .seconds(31))
    for _ in 0..<2 { for node in nodes.indices { start(node) } }
    run(for: .seconds(45))
    return violations.isEmpty && nodes.indices.allSatisfy(serves) && nodes.count(where: \.runsService) == 1
  }

  // MARK: Events

  mutating func start(_ node: Int) {
    guard nodes[node].majority == nil else { return }
    // A new node needs a member to join through.
    guard !nodes[node].facts.voters.isEmpty || !peers(of: node).isEmpty else { return }
    let kept = nodes[node].restart?.kept
    note("n\(node) starts")
    nodes[node].run += 1
    nodes[node].facts.runs[node] = nodes[node].run
    (nodes[node].restart, nodes[node].thaw, nodes[node].adoption) = (nil, .zero, nil)
    if let peer = peers(of: node).first { nodes[node].facts.merge(nodes[peer].facts) }
    nodes[node].majority = Majority(
      me: Self.name(node), run: nodes[node].run, length: Self.length, voters: voters(at: node),
      kept: fault == .forgetsRestart ? nil : kept,
      wasBound: nodes[node].hasRestartMark && fault != .forgetsRestart && fault != .forgetsRestartVote,
      at: fault == .inheritsSilence ? .zero : now)
    nodes[node].hadLease = hasLease(node)
    if fault != .forgetsRestart, kept != nil { followLease(node) }
  }

  mutating func crash(_ node: Int, isSeen: Bool = true) {
    guard nodes[node].majority != nil else { return }
    note("n\(node) \(isSeen ? "crashes" : "loses power")")
    let witnesses = isSeen ? peers(of: node) : []
    end(node)
    for peer in witnesses { noteCrash(of: node, at: peer) }
  }

  mutating func stop(_ stopping: [Int]) {
    for node in stopping where isAwake(node) {
      note("n\(node) leaves")
      for peer in peers(of: node) {
        sync(node, peer)
        returnVote(from: node, to: peer)
      }
      let staying = peers(of: node).filter { !stopping.contains($0) }
      if fault != .keepsVote, let borrower = nodes[node].majority!.borrower(among: names(staying)) {
        write(.lent(to: borrower), of: node, at: node)
        sync(node, Self.index(borrower))
      }
      let witnesses = peers(of: node)
      for peer in witnesses { sync(node, peer) }
      end(node)
      for peer in witnesses {
        nodes[peer].majority!.noteStop(of: Self.name(node), Absence(.left, run: nodes[node].run), at: now)
      }
    }
  }

  mutating func freeze(_ node: Int, for time: Duration) {
    note("n\(node) freezes for \(time)")
    nodes[node].thaw = now + time
  }

  mutating func restartInPlace(_ node: Int, taking time: Duration) {
    guard isAwake(node), hasLease(node) else { return }
    note("n\(node) restarts in place for \(time)")
    nodes[node].hasRestartMark = true
    nodes[node].majority!.beginRestart()
    for peer in peers(of: node) {
      let renewal = nodes[node].majority!.renewal(at: now)
      nodes[peer].hasRestartMark = true
      let vote = nodes[peer].majority!.vote(on: renewal, at: now)
      receive(vote, to: renewal, from: peer, at: node, sentAt: now)
    }
    followLease(node)
    nodes[node].restart = (nodes[node].majority!.kept(at: now), now + time)
    nodes[node].majority = nil
  }

  mutating func isolate(_ side: [Int]) {
    note("\(side) are cut off\(rejects ? " by a rejecting firewall" : "")")
    for a in side { for b in nodes.indices where !side.contains(b) { cuts.formUnion([[a, b], [b, a]]) } }
  }

  /// Causes one random event.
  mutating func disturb() {
    let (node, other) = (nodes.indices.randomElement(using: &random)!, nodes.indices.randomElement(using: &random)!)
    let owner = nodes.map(\.facts.claim).max { $0 < $1 }!.owner
    let victim = chance(2) ? owner : node
    let time = Self.step * Int.random(in: 1...120, using: &random)
    switch Int.random(in: 0..<16, using: &random) {
    case 0: crash(victim)
    case 1: crash(victim, isSeen: false)
    case 2: stop([victim])
    case 3: freeze(victim, for: time)
    case 4: restartInPlace(victim, taking: time)
    case 5, 6: isolate([victim])
    case 7: isolate(nodes.indices.filter { _ in chance(2) })
    case 8:
      note("n\(victim) cannot reach n\(other)")
      cuts.insert([victim, other])
    case 9:
      crash(node, isSeen: false)
      start(node)
    case 10, 11, 12:
      note("the network heals")
      (cuts, rejects) = ([], chance(3))
    default: for node in nodes.indices where nodes[node].restart == nil && !chance(4) { start(node) }
    }
  }

  private mutating func end(_ node: Int) {
    (nodes[node].majority, nodes[node].runsService, nodes[node].isOccupant) = (nil, false, false)
  }

  private mutating func noteCrash(of node: Int, at peer: Int) {
    nodes[peer].majority!.noteStop(of: Self.name(node), Absence(.crashed, run: nodes[node].run), at: now)
    nodes[peer].majority!.noteRefusedPort(of: Self.name(node), sentAt: now, at: now)
  }

  // MARK: Time

  mutating func run(for time: Duration) { for _ in 0..<Int(time / Self.step) where violations.isEmpty { advance() } }

  private mutating func advance() {
    now += Self.step
    clock += 1
    for node in nodes.indices {
      if let restart = nodes[node].restart, restart.end <= now { start(node) }
      if fault != .serviceOutlastsLease, nodes[node].serviceDeadline.map({ $0 <= now }) == true {
        nodes[node].runsService = false
      }
    }
    deliver()
    for node in nodes.indices where isAwake(node) {
      if (clock + node).isMultiple(of: 4) {
        renew(node)
        fire(node)
        if chance(6) { edit(node) }
      }
      followLease(node)
      adopt(node)
      keepService(node)
    }
    let copies = nodes.indices.filter { nodes[$0].runsService }
    if copies.count > 1, !isHiddenByFirewall { violate("the service runs on \(copies)") }
  }

  /// A crashed node has returned behind a firewall that refuses its port as before: a stated limit.
  private var isHiddenByFirewall = false

  private func voters(at node: Int) -> Voters {
    Voters(Dictionary(uniqueKeysWithValues: nodes[node].facts.voters.map { (Self.name($0), $1.state) }))
  }

  private mutating func write(_ state: Voters.State, of voter: Int, at node: Int) {
    note("n\(node) writes that n\(voter) is \(state)")
    nodes[node].facts.voters[voter] = ((nodes[node].facts.voters[voter]?.version ?? 0) + 1, state)
    nodes[node].majority!.use(voters(at: node), at: now)
    votesMoved = now
  }

  /// A push-pull, and the exchange of name lists.
  private mutating func sync(_ a: Int, _ b: Int) {
    for (from, to) in [(a, b), (b, a)] {
      let before = nodes[to].facts.voters
      nodes[to].facts.merge(nodes[from].facts)
      nodes[to].heard[from, default: []].formUnion(nodes[from].jobs)
      if nodes[to].facts.voters.contains(where: { before[$0]?.version != $1.version }) {
        nodes[to].majority!.use(voters(at: to), at: now)
      }
      for (name, absence) in nodes[to].majority!.absences where absence.cause != .silent {
        nodes[to].majority!.noteSign(of: name, run: nodes[to].facts.runs[Self.index(name)] ?? absence.run, at: now)
      }
    }
  }

  private mutating func returnVote(from node: Int, to peer: Int) {
    guard nodes[node].majority!.holdsVote(of: Self.name(peer)), isAwake(peer), isLinked(node, peer) else { return }
    sync(node, peer)
    if nodes[node].majority!.holdsVote(of: Self.name(peer)) { write(.voting, of: peer, at: node) }
  }

  private mutating func renew(_ node: Int) {
    nodes[node].majority!.advance(to: now)
    if !nodes[node].majority!.isBound(at: now) { nodes[node].hasRestartMark = false }
    if let state = nodes[node].majority!.ownState(at: now) { write(state, of: node, at: node) }
    let renewal = nodes[node].majority!.renewal(at: now)
    for peer in nodes[node].facts.voters.keys.sorted() where peer != node {
      let isDown = nodes[peer].majority == nil && nodes[peer].restart == nil
      if cuts.contains([node, peer]) ? rejects : isDown && isLinked(node, peer) {
        if fault == .trustsRefusedPort { noteCrash(of: peer, at: node) }
        nodes[node].majority!.noteRefusedPort(of: Self.name(peer), sentAt: now, at: now)
        if !isDown, fault != .trustsRefusedPort, nodes[node].majority!.absences[Self.name(peer)]?.cause == .crashed {
          isHiddenByFirewall = true
        }
      }
      send(.request(renewal), from: node, to: peer, sentAt: now)
    }
    // Gossip is slow, so that the rules cannot lean on it.
    if chance(8), let peer = peers(of: node).randomElement(using: &random) { sync(node, peer) }
    for peer in peers(of: node) { lastGossip[[node, peer]] = now }
  }

  private mutating func send(_ message: Message, from: Int, to: Int, sentAt: Duration) {
    guard !cuts.contains([from, to]), nodes[to].majority != nil else { return }
    messages.append((from, to, nodes[to].run, sentAt, now + Self.step * (chance(8) ? 3 : 1), message))
  }

  private mutating func deliver() {
    let due = messages.filter { $0.due <= now && nodes[$0.to].thaw <= now }
    messages.removeAll { $0.due <= now && nodes[$0.to].thaw <= now }
    // A link that ends takes its messages along.
    for (from, to, run, sentAt, _, message) in due where nodes[to].majority != nil && nodes[to].run == run {
      switch message {
      case .request(var renewal):
        guard nodes[from].run == renewal.run, nodes[from].majority != nil else { continue }
        if fault == .ignoresOtherVoters { renewal = renewal.with(digest: nodes[to].majority!.voters.digest) }
        var vote = nodes[to].majority!.vote(on: renewal, at: now)
        if fault == .ignoresRefusal { vote.isGranted = true }
        send(.response(vote, renewal), from: to, to: from, sentAt: sentAt)
        returnVote(from: to, to: from)
      case .response(let vote, let renewal):
        guard nodes[from].run == vote.run else { continue }
        receive(vote, to: renewal, from: from, at: to, sentAt: fault == .countsFromArrival ? now : sentAt)
      }
    }
  }

  private mutating func receive(_ vote: Vote, to renewal: Renewal, from voter: Int, at node: Int, sentAt: Duration) {
    var (vote, renewal, isSynced) = (vote, renewal, fault == .resumesWithoutSync)
    if fault == .ignoresOtherVoters {
      vote.digest = nodes[node].majority!.voters.digest
      renewal = renewal.with(digest: vote.digest)
    }
    if vote.digest != renewal.digest || !hasLease(node) && !isSynced, isAwake(voter), isLinked(node, voter) {
      sync(node, voter)
      isSynced = true
    }
    vote.absences = vote.absences.filter { $1.cause == .silent || nodes[node].facts.runs[Self.index($0)] == $1.run }
    nodes[node].majority!.receive(
      vote, from: Self.name(voter), to: renewal, sentAt: sentAt, isSynced: isSynced, at: now)
    followLease(node)
  }

  // MARK: What depends on the rules

  private mutating func followLease(_ node: Int) {
    let holds = hasLease(node)
    nodes[node].serviceDeadline = holds ? nodes[node].majority!.leaseEnd.map { $0 + .seconds(1) } : now
    if holds, !nodes[node].hadLease, nodes[node].facts.claim.owner == node, !isAlone(node, with: peers(of: node)),
      nodes[node].facts.claim.epoch < spread.epoch,
      !hasActedAlone, votesMoved < spread.at
    {
      violate("n\(node) resumes as the owner of a runner that has moved")
    }
    nodes[node].hadLease = holds
  }

  /// Whether it may have its lease only because peers have crashed, which may have known more.
  private func isAlone(_ node: Int, with responders: [Int]) -> Bool {
    let majority = nodes[node].majority!
    return majority.absences.values.contains { $0.cause == .crashed }
      && !majority.voters.isMajority(names(responders + [node]))
  }

  private func isAbsent(_ peer: Int, at node: Int) -> Bool {
    if fault == .trustsGossip, lastGossip[[node, peer]].map({ now - $0 > .seconds(5) }) == true { return true }
    return nodes[node].majority!.absences[Self.name(peer)] != nil
  }

  /// The claim follows one step after the decision.
  private mutating func adopt(_ node: Int) {
    if let (epoch, former, time) = nodes[node].adoption {
      nodes[node].adoption = nil
      guard nodes[node].facts.claim.epoch < epoch, hasLease(node), isAbsent(former, at: node) else { return }
      note("n\(node) takes the runner from n\(former)")
      let isSilent = nodes[node].majority!.absences[Self.name(former)]?.cause == .silent
      if isSilent, now - time <= .seconds(1), hasLease(former), !isHiddenByFirewall {
        violate("n\(node) takes the runner while n\(former) has its lease")
      }
      nodes[node].facts.claim = (epoch, node)
      counts.takeovers += 1
      for peer in peers(of: node) {
        nodes[peer].facts.claim = nodes[peer].facts.claim < (epoch, node) ? (epoch, node) : nodes[peer].facts.claim
      }
      if nodes[node].majority!.voters.isMajority(names(peers(of: node) + [node])) { spread = (epoch, now) }
      return
    }
    let claim = nodes[node].facts.claim
    guard hasLease(node), isAbsent(claim.owner, at: node) else { return }
    guard nodes[node].facts.voters.keys.sorted().first(where: { !isAbsent($0, at: node) }) == node else { return }
    nodes[node].adoption = (claim.epoch + 1, claim.owner, now)
    if chance(4) { freeze(node, for: Self.step * Int.random(in: 1...100, using: &random)) }
  }

  /// A node counts as an occupant one step before it asks the others.
  private mutating func keepService(_ node: Int) {
    guard nodes[node].facts.claim.owner == node,
      hasLease(node) || fault == .serviceOutlastsLease && nodes[node].runsService
    else {
      (nodes[node].isOccupant, nodes[node].runsService) = (false, false)
      return
    }
    guard !nodes[node].runsService, isAwake(node) else { return }
    guard nodes[node].isOccupant else {
      nodes[node].isOccupant = true
      return
    }
    for peer in nodes[node].facts.voters.keys.sorted() where peer != node {
      guard isAwake(peer), isLinked(node, peer) else {
        if isAbsent(peer, at: node) { continue }
        nodes[node].isOccupant = false
        return
      }
      nodes[peer].majority!.noteSign(of: Self.name(node), run: nodes[node].run, at: now)
      if nodes[peer].isOccupant || nodes[peer].runsService {
        nodes[node].isOccupant = false
        return
      }
    }
    note("n\(node) starts the service")
    nodes[node].runsService = true
    counts.starts += 1
  }

  private mutating func decides(_ node: Int, with responders: [Int]) -> Bool {
    guard nodes[node].majority!.suffice(names(responders), at: now) else { return false }
    if isAlone(node, with: responders) { hasActedAlone = true }
    return true
  }

  /// The owner catches up on the firings of the last 40 s, one every five seconds.
  private mutating func fire(_ node: Int) {
    guard nodes[node].facts.claim.owner == node, hasLease(node) else { return }
    let (latest, responders) = (Int(now / .seconds(5)), peers(of: node))
    for time in latest - 8...latest where !nodes[node].jobs.contains(time) {
      for peer in responders { nodes[peer].heard[node, default: []].insert(time) }
      guard decides(node, with: responders) || fault == .namesWithoutMajority else { return }
      let unchecked = nodes.indices.filter { $0 != node && !responders.contains($0) }
      let isHeld = (responders + [node]).contains { peer in
        nodes[peer].jobs.contains(time)
          || fault != .forgetsNames && unchecked.contains { nodes[peer].heard[$0]?.contains(time) == true }
      }
      if isHeld { continue }
      nodes[node].jobs.insert(time)
      counts.firings += 1
      if let first = firings.updateValue(node, forKey: time), !hasActedAlone, votesMoved < now - .seconds(50) {
        violate("n\(first) and n\(node) have both fired at \(time)")
      }
    }
  }

  private mutating func edit(_ node: Int) {
    var responders = peers(of: node).filter { _ in !chance(4) }
    guard hasLease(node), decides(node, with: responders) else { return }
    if fault != .editsWithoutReading { for peer in responders { merge(definitionOf: peer, at: node) } }
    let missing = acknowledged.subtracting(nodes[node].facts.definition.edits)
    if !missing.isEmpty, !hasActedAlone { violate("an edit on n\(node) reverts \(missing.count) others") }
    let edit = clock * nodes.count + node
    nodes[node].facts.definition = (edit, nodes[node].facts.definition.edits.union([edit]))
    if fault == .editsWithoutReplication { responders = [] }
    for peer in responders { merge(definitionOf: node, at: peer) }
    acknowledged = nodes[node].facts.definition.edits
    counts.edits += 1
  }

  private mutating func merge(definitionOf from: Int, at node: Int) {
    let theirs = nodes[from].facts.definition
    if theirs.version > nodes[node].facts.definition.version { nodes[node].facts.definition = theirs }
  }
}

extension Renewal {
  fileprivate func with(digest: UInt64) -> Renewal {
    Renewal(
      node: node, run: run, digest: digest, hasLease: hasLease, isRestarting: isRestarting, suspects: suspects,
      absent: absent)
  }
}
