import Supervisor

/// The ends of several jobs, which people get as one message.
struct JobBurst {
  let events: [LoggedEvent]

  private static let endings: [(kind: JobEvent.Kind, verb: String)] = [
    (.failed, "failed"), (.timeout, "timed out"), (.completed, "completed"),
  ]

  /// Such as "298 jobs failed, 2 jobs timed out (runner reports)".
  var headline: String {
    let verbs = events.map { logged -> String? in
      if logged.event.cause == .dependency, MessageText.cause(ofJobError: logged.event.reason) == .dependency {
        return "not run"
      }
      return logged.event.cause == .stopped ? "stopped" : Self.endings.first { $0.kind == logged.event.kind }?.verb
    }
    let counts = (Self.endings.map { $0.verb } + ["stopped", "not run"]).compactMap { verb -> String? in
      let count = verbs.count { $0 == verb }
      return count == 0 ? nil : "\(count) \(count == 1 ? "job" : "jobs") \(verb)"
    }
    let runners = Set(events.map(\.runner.rawValue)).sorted()
    let names = runners.joined(separator: ", ")
    let place = runners.count > 3 ? "\(runners.count) runners" : "\(runners.count == 1 ? "runner" : "runners") \(names)"
    return "\(counts.joined(separator: ", ")) (\(place))"
  }

  /// The jobs to quote: failures first, with different runners and reasons, so that a flood does not hide a rare one.
  var examples: [LoggedEvent] {
    var (runners, reasons) = (Set<RunnerName>(), Set<String>())
    var ranks = [[LoggedEvent]](repeating: [], count: 4)
    for logged in events {
      var rank = 3
      if logged.event.kind != .completed {
        let isNewReason = reasons.insert(logged.event.reason).inserted
        rank = runners.insert(logged.runner).inserted ? 0 : isNewReason ? 1 : 2
      }
      ranks[rank].append(logged)
    }
    return Array(ranks.joined().prefix(Notice.maximumLines))
  }
}
