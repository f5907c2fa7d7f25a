import Alerts
import Cluster
import Gossip
import Logging
import Supervisor
import SupervisorAPI
import Synchronization

/// The records that this node has, but cannot read. A definition is a problem until it is replaced or deleted. A note
/// is only logged, because the nodes write it again.
final class UnreadableRecords: Sendable {
  private let found = Mutex<[Record.Subject: Problem]>([:])
  private let templates: TemplateDirectory
  private let vault: SecretVault
  private let logger: Logger

  init(templates: TemplateDirectory, vault: SecretVault, logger: Logger) {
    (self.templates, self.vault, self.logger) = (templates, vault, logger)
  }

  var problems: [Problem] { found.withLock { Array($0.values) } }

  /// Checks a record that the directories have already learned.
  func check(_ record: Record) {
    let problem = record.isRemoved ? nil : self.problem(of: record)
    found.withLock { $0[record.subject] = problem }
    guard problem != nil || (!record.isRemoved && isUnreadableNote(record)) else { return }
    logger.error(
      "cannot read a stored record",
      metadata: [
        "kind": "\(record.kind.rawValue)", "name": "\(record.name.rawValue)", "author": "\(record.author.rawValue)",
      ])
  }

  private func problem(of record: Record) -> Problem? {
    let name = record.name.rawValue
    func unreadable(_ noun: String, _ effect: String, _ repair: String = "delete it and create it again") -> Problem {
      Problem(
        .stateUnreadable, subject: "\(noun) \(name)", cause: "its record cannot be read, so \(effect)",
        remedy: "if node \(record.author.rawValue) wrote it with a later version, upgrade; otherwise \(repair)")
    }
    switch record.kind {
    case .key where !KeyDirectory.canRead(record):
      return unreadable("key", "it is refused", "revoke it and create another")
    case .runnerSettings where !RunnerOverrides.canRead(record.body):
      return unreadable("runner", "it is paused", "check its settings and resume it")
    case .runnerDefaults where !RunnerOverrides.canRead(record.body):
      return unreadable("runner defaults of", "new runners may not get them", "run `runner defaults --reset`")
    case .schedule where Schedule(name: ScheduleName(trusted: name), body: record.body) == nil:
      return unreadable("schedule", "it does not fire")
    case .secret where StoredSecret(body: record.body) == nil:
      return unreadable("secret", "the jobs that need it fail", "set the secret that they name again")
    case .service where Service(record) == nil:
      return unreadable("service", "it keeps its former definition until the node restarts, and then has no copies")
    case .deployment where Deployment(record) == nil:
      return unreadable("release of runner", "the runner is paused", "apply its file again")
    case .template where templates[TemplateName(trusted: name)] == nil:
      return unreadable("template", "it cannot run", "store it again")
    case .webhook where vault.unreadableWebhooks.contains(name):
      return unreadable("webhook", "its messages wait", "create it again")
    default: return nil
    }
  }

  private func isUnreadableNote(_ record: Record) -> Bool {
    switch record.kind {
    case .plan: DeploymentPlan(record) == nil
    case .lastFiring: Firing(body: record.body) == nil
    case .scheduleRuns: (try? [ScheduleRun](wireBytes: record.body)) == nil
    case .settledRevision: Int(String(decoding: record.body, as: UTF8.self)) == nil
    case .problemNotice: !AlertDirectory.canRead(notice: record)
    case .templateTenure, .runnerTenure: (try? Tenure(wireBytes: record.body)) == nil
    default: false
    }
  }
}
