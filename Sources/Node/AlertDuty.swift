import ExactText
import Gossip

/// Decides, round by round, which alert records one node writes.
///
/// The author of a pending record sends its message, and a peer takes over if the author is gone. Members wait in the
/// order of their names before they write, so the later ones normally find the work done.
struct AlertDuty {
  enum Step: Hashable {
    /// Writes the message for the current condition.
    case raise
    /// Writes the pending record again, to become its author.
    case adopt
    case clear
  }

  struct Condition {
    /// See `AlertCondition.occurrence`.
    let occurrence: Int64
    /// For how many rounds it must last.
    var delay = 0
  }

  struct Stored {
    let occurrence: Int64
    /// The node that has to send the message; `nil` once it is delivered or given up.
    let sender: MemberName?
    /// Whether it reports the failure of a present member. Its sender may be about to return and drop it.
    var isDoubtful = false
  }

  static let roundsPerRank = 3
  /// A condition that returns within this many rounds has not ended.
  private static let roundsToClear = 10

  private let node: MemberName
  /// The occurrences of current conditions that need no further message. A pending record is not enough for that,
  /// because a peer's concurrent write about an earlier occurrence can replace it.
  private var settled: [ExactText: Int64]
  private var waited: [ExactText: (step: Step, rounds: Int)] = [:]

  init(node: MemberName, ignoring occurrences: [ExactText: Int64] = [:]) {
    self.node = node
    settled = occurrences
  }

  /// Returns the steps that are due. All keys are record names. A step is repeated until it shows in `stored`.
  mutating func round(current: [ExactText: Condition], stored: [ExactText: Stored], present: Set<MemberName>)
    -> [ExactText: Step]
  {
    let (turn, before) = (present.count { $0 < node } * Self.roundsPerRank, waited)
    var due: [ExactText: Step] = [:]
    waited = [:]
    settled = settled.filter { current[$0.key]?.occurrence == $0.value }
    for name in Set(current.keys).union(stored.keys) {
      let (condition, known) = (current[name], stored[name])
      if let known, known.sender == nil, known.occurrence == condition?.occurrence { settled[name] = known.occurrence }
      let next: (step: Step, delay: Int)
      if let condition, settled[name] == nil, condition.occurrence > known?.occurrence ?? .min {
        next = (.raise, condition.delay)
      } else if let sender = known?.sender {
        if sender == node || present.contains(sender) { continue }
        next = (.adopt, known?.isDoubtful == true ? DoubtfulAbsences.roundsToHeal : 0)
      } else if let known, known.occurrence != condition?.occurrence {
        // This includes a record that is ahead, from a wrong clock or a former cluster. It would hide new occurrences.
        next = (.clear, Self.roundsToClear)
      } else {
        continue
      }
      let rounds = before[name].flatMap { $0.step == next.step ? $0.rounds : nil } ?? 0
      waited[name] = (next.step, rounds + 1)
      if rounds >= turn + next.delay { due[name] = next.step }
    }
    return due
  }
}
