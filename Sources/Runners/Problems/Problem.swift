/// Something that is wrong and needs an operator if it lasts.
package struct Problem: Hashable, Sendable {
  package let kind: Kind
  /// The name of the node, runner, job, schedule, run, service or webhook.
  package let subject: String
  /// The runner whose restricted keys may see the problem.
  package let runner: RunnerName?
  package var cause: String
  package var remedy: String

  package init(_ kind: Kind, subject: String, runner: RunnerName? = nil, cause: String, remedy: String) {
    (self.kind, self.subject, self.runner, self.cause, self.remedy) = (kind, subject, runner, cause, remedy)
  }

  package static let remedyForUnplacedService = "check its runner and nodes, or stop the service"

  /// The remedy for a key that is limited to some runners, which must not learn of other runners' jobs.
  package var limitedRemedy: String { kind == .serviceUnplaced ? Self.remedyForUnplacedService : remedy }

  /// Stays the same while the cause changes.
  package var id: [UInt8] { Array("\(kind.rawValue)\n\(subject)".utf8) }

  /// What to look at next. Clients and alerts turn it into a link or a command.
  package enum Reference: Hashable, Sendable {
    case job(String)
    case schedule(String)
    case service(String)
    /// `nil` for several runners.
    case runner(String?)
    /// The failed jobs of a runner.
    case failures(String)
    case webhook(String)
    case node(String)
    case cluster
  }

  package var reference: Reference {
    switch kind {
    case .runLost: Schedule.firing(of: JobID(trusted: subject)).map { .schedule($0.0.rawValue) } ?? .cluster
    case .queueUnserved: MessageText.unplaceableJob(in: cause).map { .job($0.id) } ?? kind.row.see(subject)
    case .jobStarving: .runner(nil)
    case .jobsFailing: .failures(runner?.rawValue ?? subject)
    default: kind.row.see(subject)
    }
  }
}

extension [Problem] {
  package var subjectsByKind: [Problem.Kind: Set<String>] {
    Dictionary(grouping: self, by: \.kind).mapValues { Set($0.map(\.subject)) }
  }
}
