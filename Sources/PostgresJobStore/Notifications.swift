import JobModel

/// The changes that one node announces to the others through NOTIFY.
struct Notifications {
  var ended: [JobID] = []
  /// The runners that have new waiting jobs.
  var queued: Set<RunnerName> = []
  /// Whether jobs may have ended that `ended` omits, because they are too many or their IDs are unknown.
  var hasUnlistedEnds = false
  var isEmpty: Bool { ended.isEmpty && queued.isEmpty && !hasUnlistedEnds }

  static let channel = "hero_jobs"
  /// A payload of NOTIFY is shorter than 8,000 bytes.
  static let payloadBytes = 7800

  /// Merges in notifications that could not be sent.
  mutating func add(_ other: Notifications) {
    ended += other.ended
    queued.formUnion(other.queued)
    hasUnlistedEnds = hasUnlistedEnds || other.hasUnlistedEnds
  }

  /// Replaces a very long list of ended jobs with a wildcard.
  mutating func shorten() {
    guard ended.count > 5000 else { return }
    ended = []
    hasUnlistedEnds = true
  }

  /// Encodes NOTIFY payloads: the sender's `StoreContext.session`, then one line per item. `e` precedes an ended job,
  /// `q` precedes a runner with new jobs, and `*` means that jobs may have ended which are not listed.
  func payloads(from session: Int64) -> [String] {
    var payloads = ["\(session)"]
    for line in (hasUnlistedEnds ? ["*"] : []) + ended.map({ "e\($0.rawValue)" }) + queued.map({ "q\($0.rawValue)" }) {
      if payloads.last!.utf8.count + line.utf8.count + 1 > Self.payloadBytes { payloads.append("\(session)") }
      payloads[payloads.count - 1] += "\n\(line)"
    }
    return payloads
  }

  /// Decodes a payload, or returns `nil` if `session` itself sent it.
  static func decode(_ payload: String, for session: Int64) -> (
    ended: [JobID], queued: [RunnerName], hasUnlistedEnds: Bool
  )? {
    var lines = payload.utf8.split(separator: UInt8(ascii: "\n"))[...]
    guard let sender = lines.popFirst(), !sender.elementsEqual("\(session)".utf8) else { return nil }
    var ended: [JobID] = []
    var queued: [RunnerName] = []
    var hasUnlistedEnds = false
    for line in lines {
      switch line.first {
      case UInt8(ascii: "e"): ended.append(JobID(trusted: String(Substring(line.dropFirst()))))
      case UInt8(ascii: "q"): queued.append(RunnerName(trusted: String(Substring(line.dropFirst()))))
      default: hasUnlistedEnds = true
      }
    }
    return (ended, queued, hasUnlistedEnds)
  }
}
