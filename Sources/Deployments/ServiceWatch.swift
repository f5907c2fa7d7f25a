/// Decides from successive conditions of some services whether they work.
struct ServiceWatch {
  enum Verdict: Equatable {
    case pending, works
    case fails(reason: String)
  }

  private var troubledSince: [ServiceName: ContinuousClock.Instant] = [:]
  private var watchedSince: [ServiceName: ContinuousClock.Instant] = [:]

  /// A service may briefly lack a node, or need a second start.
  private static let patience = Duration.seconds(3)
  /// The limit on watching copies that are healthy but unproven, in case a check keeps failing now and then.
  private static let longestWatch = Duration.seconds(35)

  /// - Parameter excused: the services whose failure does not count. They are waited for all the same.
  mutating func verdict(on conditions: [ServiceCondition], excused: Set<ServiceName>, at now: ContinuousClock.Instant)
    -> Verdict
  {
    var (isPending, reasons): (Bool, [String]) = (false, [])
    for condition in conditions {
      let name = condition.name
      troubledSince[name] = condition.state == .troubled ? troubledSince[name] ?? now : nil
      switch condition.state {
      case .working: break
      case .changing: isPending = true
      case .unproven:
        watchedSince[name] = watchedSince[name] ?? now
        if watchedSince[name, default: now] + Self.longestWatch > now { isPending = true }
      case .troubled where troubledSince[name, default: now] + Self.patience > now: isPending = true
      case .troubled, .halted: if !excused.contains(name) { reasons.append("service \(name) is \(condition.text)") }
      }
    }
    return !reasons.isEmpty ? .fails(reason: reasons.joined(separator: "\n")) : isPending ? .pending : .works
  }
}
