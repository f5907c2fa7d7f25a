import EventLoop
import Gossip

/// Decides, round by round, which alert records one node writes.
///
/// The author of a pending record sends its message, and a peer takes over if the author is gone. Members wait in the
/// order of their names before they write, so the later ones normally find the work done.
///
/// Every node sees an event for itself. But a node must find its problems again after a restart, so a missing report proves little.
/// Each problem therefore has a witness, a node that would know of it, and ends only once that node has kept responding
/// without it.
struct AlertDuty {
  typealias Key = Record.Subject

  enum Step: Hashable {
    /// Writes the message for the current finding.
    case raise
    /// Writes the pending record again, to become its author.
    case adopt
    /// Chooses another witness, because only other nodes report the problem now.
    case follow
    /// Resolves a problem, or forgets an event.
    case end
  }

  struct Finding {
    /// See `AlertEvent.occurrence`.
    var occurrence: Int64 = 0
    /// For how many rounds it must last.
    var delay = 0
    /// The possible witnesses of a problem.
    var witnesses: [MemberName] = []
    /// Whether it is not announced for now. It still keeps an earlier announcement open.
    var isHeldBack = false
  }

  struct Stored {
    var occurrence: Int64 = 0
    /// `nil` for an event.
    var witness: MemberName?
    /// The node that has to send the message; `nil` once it is delivered or given up.
    var sender: MemberName?
    /// The member whose failure it reports.
    var absentee: MemberName?
    /// Whether the witness finds it only from the outcomes of later jobs, which may be rare.
    var needsJobs = false
    /// The node that could not reach the absentee.
    var accuser: MemberName?
    /// For how many rounds, at least, a problem must be gone.
    var quietRounds = 0
  }

  enum Standing: Equatable {
    /// `run` changes with each restart.
    case responding(run: UInt64)
    /// A live member that did not respond.
    case silent
    /// Failed, or beyond a partition.
    case down
    case stopped
    /// Forgotten or replaced.
    case removed

    var responds: Bool { if case .responding = self { true } else { false } }
  }

  private static let roundsPerRank = 3
  /// What returns within this many rounds has not ended.
  private static let roundsToEnd = TestDelays.capped(10)
  /// A node needs time to find its problems again.
  private static let roundsAfterRestart = 30
  /// After a restart of the whole cluster, members may be unknown until they return.
  private static let roundsForUnknown = 3600
  /// As long as the evidence that a restart has erased would have lasted.
  private static let roundsForJobs = 3600

  private let node: MemberName
  private var round = 0
  /// The occurrences of current events that need no further message. A pending record is not enough for that,
  /// because a peer's concurrent write about an earlier occurrence can replace it.
  private var settled: [Key: Int64]
  /// The witness's standing when it last reported each problem.
  private var confirmed: [Key: Standing] = [:]
  private var waiting: [Key: (step: Step, standing: Standing?, since: Int)] = [:]

  init(node: MemberName, ignoring occurrences: [Key: Int64] = [:]) {
    self.node = node
    settled = occurrences
  }

  /// Returns the steps that are due in the next round. A step is repeated until it shows in `stored`.
  /// - Parameter standings: the members as they were when the problems in `current` were collected.
  /// - Parameter cutOff: the nodes that are not present, but run and share the records through the database.
  mutating func steps(
    current: [Key: Finding], stored: [Key: Stored], present: Set<MemberName>, standings: [MemberName: Standing] = [:],
    cutOff: Set<MemberName> = []
  ) -> [Key: Step] {
    let (turn, before) = (present.count { $0 < node } * Self.roundsPerRank, waiting)
    var due: [Key: Step] = [:]
    round += 1
    waiting = [:]
    settled = settled.filter { current[$0.key]?.occurrence == $0.value }
    confirmed = confirmed.filter { stored[$0.key] != nil || current[$0.key] != nil }
    for key in Set(current.keys).union(stored.keys) {
      let (finding, known) = (current[key], stored[key])
      let witness = known?.witness ?? finding?.witnesses.first
      let standing = witness.flatMap { standings[$0] }
      if let witness {
        if finding?.witnesses.contains(witness) == true { confirmed[key] = standing }
      } else if let known, known.sender == nil, known.occurrence == finding?.occurrence {
        settled[key] = known.occurrence
      }
      guard let (step, delay) = next(key, finding, known, present, standings, cutOff) else { continue }
      var since = round
      if let last = before[key], last.step == step, step != .end || last.standing == standing { since = last.since }
      waiting[key] = (step, standing, since)
      if round - since >= turn + delay { due[key] = step }
    }
    return due
  }

  private func next(
    _ key: Key, _ finding: Finding?, _ known: Stored?, _ present: Set<MemberName>, _ standings: [MemberName: Standing],
    _ cutOff: Set<MemberName>
  ) -> (Step, delay: Int)? {
    if let finding, !finding.isHeldBack, settled[key] == nil, finding.occurrence > known?.occurrence ?? .min {
      return (.raise, finding.delay)
    }
    guard let known else { return nil }
    // A pending message goes first, so that the receiver gets them in order.
    if let sender = known.sender {
      if sender == node || present.contains(sender) { return nil }
      // If it blames a member that is present, its sender may be about to return and drop it.
      let isDoubtful = known.absentee.map { present.contains($0) } ?? false
      // A sender that is only cut off is probably delivering it.
      return (.adopt, isDoubtful || cutOff.contains(sender) ? DoubtfulAbsences.roundsToHeal : 0)
    }
    guard let witness = known.witness else {
      // This includes a record that is ahead, from a wrong clock or a former cluster. It would hide new occurrences.
      return known.occurrence == finding?.occurrence ? nil : (.end, Self.roundsToEnd)
    }
    if let finding { return finding.witnesses.contains(witness) ? nil : (.follow, Self.roundsToEnd) }
    // The problem may continue on a running node that could not be asked.
    if standings.values.contains(.silent) || !cutOff.isEmpty { return nil }
    guard let standing = standings[witness] else { return (.end, Self.roundsForUnknown) }
    if standing == .down || standing == .stopped { return nil }
    if let accuser = known.accuser, standing != .removed, standings[accuser] ?? .down == .down {
      // A node that is cut off always reaches itself, so only the larger side speaks for an absent accuser.
      let (reached, lost) = (standings.values.count(where: \.responds), standings.values.count { $0 == .down })
      if reached <= max(lost, 1) { return standings[accuser] == nil ? (.end, Self.roundsForUnknown) : nil }
    }
    let isCertain = standing == .removed || standing == confirmed[key] || known.absentee != nil
    let rounds = isCertain ? Self.roundsToEnd : known.needsJobs ? Self.roundsForJobs : Self.roundsAfterRestart
    return (.end, standing == .removed ? rounds : max(rounds, known.quietRounds))
  }
}

extension AlertDuty.Stored {
  init(_ alert: StoredAlert) {
    self.init(
      witness: alert.notice?.witness, sender: alert.pending == nil ? nil : alert.record.author,
      absentee: alert.absentee, needsJobs: alert.notice?.kind == .nodeFailsJobs)
    if absentee != nil { accuser = alert.notice?.reporter }
    if case .event(let number, _) = alert.content { occurrence = number }
  }
}
