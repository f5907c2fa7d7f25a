import Gossip
import JSONRPC
import Supervisor
import TestKit
import Testing
import Webhooks

@testable import Alerts

/// Three nodes with their planners and records, a chat and a JSON receiver. A round is a second.
private struct History {
  struct Peer {
    let name: NodeName
    var planner: AlertPlanner
    var records: [Record.Subject: Record] = [:]
    var alerts: [Record.Subject: StoredAlert] = [:]
    var isUp = true
    var run: UInt64 = 0
    /// The peers that it takes for failed, and since which round.
    var failed: [Int: Int] = [:]

    mutating func learn(_ record: Record) {
      guard records[record.subject].map(record.isNewer) ?? true else { return }
      (records[record.subject], alerts[record.subject]) = (record, StoredAlert(record))
    }
  }

  var random: SplitMix
  /// Whether records also travel through a database.
  let isShared: Bool
  var peers = ["a", "b", "c"].map { NodeName(trusted: $0) }.map { Peer(name: $0, planner: History.planner(of: $0)) }
  /// The node that reaches no peer.
  var isolated: Int?
  /// Whether it reaches neither the database nor the receivers.
  var isUnplugged = false
  var isReceiverUp = true
  var fullDisk: Int?
  var withoutMajority: Int?
  /// By webhook, such as "+node_down c" and "-node_down c". A repeated id is dropped.
  private(set) var messages: [String: [String]] = ["chat": [], "json": []]
  private var delivered: Set<String> = []
  private var round = 0

  private let hooks = ["chat", "json"].map { name in
    var hook = Webhook(name: name, url: "")
    (hook.format, hook.alerts) = (name == "chat" ? .slack : .standard, [.problemOpened, .problemResolved])
    return hook
  }

  init(seed: UInt64, isShared: Bool) {
    (random, self.isShared) = (SplitMix(seed: seed, stream: "partitions"), isShared)
  }

  private static func planner(of node: NodeName) -> AlertPlanner {
    AlertPlanner(node: node, dashboard: "", schedules: ScheduleDirectory())
  }

  mutating func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }

  mutating func restart(_ index: Int) {
    let planner = Self.planner(of: peers[index].name)
    (peers[index].planner, peers[index].run, peers[index].isUp) = (planner, UInt64(round), true)
  }

  mutating func run(rounds: Int) {
    for _ in 0..<rounds {
      round += 1
      for index in peers.indices.shuffled(using: &random) where peers[index].isUp { step(index) }
    }
  }

  private func reaches(_ a: Int, _ b: Int) -> Bool { peers[b].isUp && (a == isolated) == (b == isolated) }
  private func isOnline(_ index: Int) -> Bool { peers[index].isUp && !(isUnplugged && index == isolated) }
  private func shareDatabase(_ a: Int, _ b: Int) -> Bool { isShared && isOnline(a) && isOnline(b) }

  private func problems(of index: Int) -> [OpenProblem] {
    var found = peers[index].failed.map { (kind: Problem.Kind.nodeDown, subject: $0.key, since: $0.value) }
    if found.count == 2 { found.append((.nodeAlone, index, found.map(\.since).max()!)) }
    if withoutMajority == index { found.append((.noMajority, index, 0)) }
    if fullDisk == index { found.append((.diskLow, index, 0)) }
    return found.map {
      OpenProblem(
        problem: Problem($0.kind, subject: peers[$0.subject].name.rawValue, cause: "", remedy: ""),
        since: Timestamp(milliseconds: Int64($0.since)), reporters: [peers[index].name])
    }
  }

  private func survey(by index: Int, of present: [Int]) -> ProblemSurvey {
    var standings: [MemberName: AlertDuty.Standing] = [:]
    for (other, peer) in peers.enumerated() {
      standings[peer.name.member] =
        !present.contains(other) ? .down : reaches(index, other) ? .responding(run: peer.run) : .silent
    }
    let open = OpenProblem.merge(present.filter { reaches(index, $0) }.flatMap(problems))
    return ProblemSurvey(problems: open.map { ($0, [MemberName($0.problem.subject)]) }, standings: standings)
  }

  private mutating func step(_ index: Int) {
    for other in peers.indices where other != index {
      // Gossip and the database take up to four rounds, and differ for each peer.
      let isDue = draw(0..<3) == 0 || round.isMultiple(of: 4)
      if isDue { peers[index].failed[other] = reaches(index, other) ? nil : peers[index].failed[other] ?? round }
      guard reaches(index, other) || isDue && shareDatabase(index, other) else { continue }
      for record in peers[other].records.values { peers[index].learn(record) }
    }
    var peer = peers[index]
    let present = peers.indices.filter { peer.failed[$0] == nil }
    let situation = AlertPlanner.Situation(
      hooks: hooks, alerts: Array(peer.alerts.values), events: [], survey: survey(by: index, of: present),
      isSurveyNew: true, present: Set(present.map { peers[$0].name.member }),
      cutOff: Set(peer.failed.keys.filter { shareDatabase(index, $0) }.map { peers[$0].name.member }),
      now: Timestamp(milliseconds: Int64(round)))
    func write(_ body: [UInt8]?, to key: Record.Subject) {
      let version = max(UInt64(round) * 10, (peer.records[key]?.version ?? 0) + 1)
      peer.learn(
        Record(
          kind: key.kind, name: key.name, version: version, author: peer.name.member, isRemoved: body == nil,
          body: body ?? []))
    }
    for change in peer.planner.writes(in: situation) { write(change.body, to: change.key) }
    for (key, alert) in peer.alerts.sorted(by: { $0.key < $1.key }) where isReceiverUp && isOnline(index) {
      guard let notice = alert.notice, notice.isPending, alert.record.author == peer.name.member else { continue }
      if delivered.insert(alert.webhook + notice.alert.id).inserted {
        messages[alert.webhook]?.append("\(notice.isResolved ? "-" : "+")\(notice.kind.rawValue) \(notice.subject)")
      }
      write(alert.delivered?.body(for: alert.webhook), to: key)
    }
    peers[index] = peer
  }

  var chat: [String] { messages["chat"]! }
  var resolutions: [String] { messages.values.joined().filter { $0.hasPrefix("-") } }

  /// The problems whose last message, at either receiver, is their opening.
  var unresolved: [String] {
    messages.values.flatMap { Dictionary($0.map { ($0.dropFirst(), $0) }) { $1 }.values.filter { $0.hasPrefix("+") } }
  }
}

struct AlertHistoryTests {
  @Test(arguments: [("theirs", ["ours"]), ("ours", []), ("", [])])
  func `an open notice outlives the removal of another side's`(removed: String, displaced: [String]) throws {
    func record(_ body: [UInt8], isRemoved: Bool = false) -> Record {
      Record(
        kind: .problemNotice, name: StoredAlert.hash(["p"]), version: 1, author: MemberName("a"), isRemoved: isRemoved,
        body: body)
    }
    func opening(_ id: String) -> Record {
      let notice = ProblemNotice(witness: MemberName("a"), isPending: false, data: ["problem": .string(id)])
      return record(StoredAlert.Content.notice(notice).body(for: "json"))
    }
    let (directory, ended) = (AlertDirectory(), try #require(StoredAlert(opening(removed))))
    directory.learn(opening("ours"))
    directory.learn(record(ended.tombstone, isRemoved: true))
    #expect(directory.takeDisplaced().compactMap { $0.notice?.id } == displaced)
  }

  @Test(arguments: [false, true])
  func `a partition is announced once and resolved after it, despite restarts and failed deliveries`(isShared: Bool) {
    for seed in TestSeed.values(10) {
      var history = History(seed: seed, isShared: isShared)
      let victim = history.draw(0..<3)
      let name = history.peers[victim].name
      history.isolated = victim
      for _ in 0..<4 {
        history.isReceiverUp = history.draw(0..<3) > 0
        history.run(rounds: history.draw(5..<50))
        history.restart(history.draw(0..<3))
      }
      history.isReceiverUp = true
      history.run(rounds: 60)
      let expected = (isShared ? [] : ["+node_alone \(name)"]) + ["+node_down \(name)"]
      #expect(history.chat.sorted() == expected && history.resolutions == [], "seed \(seed)")
      #expect(history.messages["json"]?.count == 4, "seed \(seed)")
      history.isolated = nil
      history.run(rounds: 80)
      #expect(history.chat.count == 2 * expected.count && history.unresolved == [], "seed \(seed)")
    }
  }

  @Test(arguments: [(false, 25, 2), (true, 25, 2), (true, 90, 4)])
  func `short drops of one node's network are one problem`(isShared: Bool, pause: Int, limit: Int) {
    for seed in TestSeed.values(4) {
      var history = History(seed: seed, isShared: isShared)
      let victim = history.draw(0..<3)
      history.isUnplugged = true
      for _ in 0..<5 {
        history.isolated = victim
        history.run(rounds: 7)
        history.isolated = nil
        history.run(rounds: pause)
      }
      history.run(rounds: limit > 2 ? 600 : 60)
      #expect(history.chat.count == limit && history.unresolved == [], "seed \(seed)")
      #expect(history.chat.allSatisfy { $0.hasSuffix("node_down \(history.peers[victim].name)") }, "seed \(seed)")
    }
  }

  @Test func `chat hears of a cut-off node's lost majority only if that lasts`() {
    var history = History(seed: TestSeed.value, isShared: false)
    history.isolated = 2
    history.run(rounds: 16)
    history.withoutMajority = 2
    history.run(rounds: 150)
    #expect(history.chat.sorted() == ["+node_alone c", "+node_down c"])
    #expect(history.messages["json"]?.contains("+no_majority c") == true)
    history.run(rounds: 200)
    #expect(history.chat.last == "+no_majority c")
  }

  @Test func `a node that is cut off again does not resolve the alert about itself`() {
    var history = History(seed: TestSeed.value, isShared: false)
    for (isolated, rounds) in [(2, 10), (nil, 5), (2, 100)] as [(Int?, Int)] {
      history.isolated = isolated
      history.run(rounds: rounds)
    }
    #expect(history.chat.contains("+node_down c") && !history.resolutions.contains("-node_down c"))
  }

  @Test(arguments: [false, true])
  func `the last survivor speaks up, although it was itself reported`(isShared: Bool) {
    var history = History(seed: TestSeed.value, isShared: isShared)
    history.isolated = 2
    history.run(rounds: 12)
    (history.peers[0].isUp, history.peers[1].isUp, history.fullDisk) = (false, false, 2)
    history.run(rounds: 30)
    #expect(history.chat.sorted() == ["+disk_low c", "+node_alone c", "+node_down c"])
  }

  @Test(arguments: [false, true])
  func `only a lasting fault stays open after any history, and it was never resolved`(isShared: Bool) {
    for seed in TestSeed.values(8) {
      var history = History(seed: seed, isShared: isShared)
      history.fullDisk = 1
      for _ in 0..<12 {
        let index = history.draw(0..<3)
        switch history.draw(0..<7) {
        case 0: history.peers[index].isUp = false
        case 1, 2: history.restart(index)
        case 3: history.isReceiverUp.toggle()
        case 4: history.isolated = nil
        default: (history.isolated, history.isUnplugged) = (index, history.draw(0..<2) == 0)
        }
        history.run(rounds: history.draw(1..<40))
      }
      (history.isolated, history.isReceiverUp) = (nil, true)
      for index in 0..<3 { history.restart(index) }
      history.run(rounds: 100)
      #expect(history.unresolved == ["+disk_low b", "+disk_low b"], "seed \(seed)")
      #expect(!history.resolutions.contains("-disk_low b"), "seed \(seed)")
    }
  }
}
