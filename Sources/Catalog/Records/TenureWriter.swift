import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// A valid key that is limited to some templates or runners.
package struct LimitedKey: Sendable {
  let name: String
  let createdAt: Timestamp
  /// When its record expires; `nil` for never.
  let forgottenAt: Timestamp?

  package init(name: String, createdAt: Timestamp, forgottenAt: Timestamp?) {
    (self.name, self.createdAt, self.forgottenAt) = (name, createdAt, forgottenAt)
  }
}

/// The keys that were created at run time, as far as definitions affect them.
package protocol LimitedKeys: Sendable {
  /// The keys that name the subject of a tenure, including those that have lost their right to it.
  func limitedKeys(naming subject: Record.Subject) -> [LimitedKey]
  func tenure(of subject: Record.Subject) -> Tenure
}

/// Ends the rights of keys when a name passes to another template or runner.
struct TenureWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let keys: any LimitedKeys

  /// The names of the keys that have a right to one of these subjects, sorted.
  func holders(of subjects: [Record.Subject]) -> [String] {
    let names = subjects.flatMap { subject -> [String] in
      let tenure = keys.tenure(of: subject)
      let named = keys.limitedKeys(naming: subject)
      return named.filter { tenure.admits(keyCreatedAt: $0.createdAt.milliseconds) }.map(\.name)
    }
    return Set(names).sorted()
  }

  /// A time that no known key of these subjects follows.
  private func cutoff(for subjects: [Record.Subject]) -> Int64 {
    let times = subjects.flatMap { subject -> [Int64] in
      keys.limitedKeys(naming: subject).map(\.createdAt.milliseconds) + [keys.tenure(of: subject).start + 1]
    }
    return times.reduce(Timestamp.now.milliseconds, max)
  }

  /// The record of an unused name outlasts its keys, and the absence of a node that may have more of them.
  private func expiry(for subjects: [Record.Subject]) -> UInt64? {
    var latest = Timestamp.now.milliseconds + 30 * 86_400_000
    for key in subjects.flatMap(keys.limitedKeys(naming:)) {
      guard let end = key.forgottenAt else { return nil }
      latest = max(latest, end.milliseconds)
    }
    return UInt64(clamping: latest)
  }

  // MARK: Templates

  /// The change that accompanies the write of a template; `nil` for an edit. It also covers a deletion by an older node.
  func storingTemplate(_ subject: Record.Subject, among all: RecordMap) -> RecordKeeper.Change? {
    let former = all[Record.Subject(kind: .template, name: subject.name)]
    guard former?.isRemoved != false else { return nil }
    var tenure = Tenure(all[subject])
    (tenure.start, tenure.droppedAt) = (cutoff(for: [subject]), nil)
    if former != nil || all[subject] != nil { tenure.generation = tenure.start }
    return .set(body: tenure.wireBytes)
  }

  /// The change that accompanies the deletion of a template. Like that, it takes effect even if it cannot be saved.
  func deletingTemplate(_ subject: Record.Subject, among all: RecordMap) -> RecordKeeper.Change {
    var tenure = Tenure(all[subject])
    (tenure.start, tenure.droppedAt) = (cutoff(for: [subject]), expiry(for: [subject]))
    tenure.generation = tenure.start
    return .remove(body: tenure.wireBytes)
  }

  // MARK: Runners

  /// The runner's own subject, followed by those of the templates through which keys reach it.
  func subjects(of runner: RunnerName) -> [Record.Subject] {
    let templates = host.catalog.templates.all.filter { $0.runners.contains(runner) }
    return [Tenure.subject(of: runner)] + templates.map { Tenure.subject(of: $0.name) }
  }

  /// Notes which keys precede a removal. They keep their rights until `registering` decides whose the name is.
  func removing(_ runner: RunnerName) async {
    let subjects = subjects(of: runner)
    if keys.tenure(of: subjects[0]).start == 0, holders(of: subjects).isEmpty { return }
    // A removal that cannot be written takes effect anyway, and is written later.
    try? await records.change(.runnerTenure, runner.rawValue) { (known, _) throws(JSONRPCError) in
      var tenure = Tenure(known)
      (tenure.vacatedAt, tenure.droppedAt) = (cutoff(for: subjects), expiry(for: subjects))
      return .remove(body: tenure.wireBytes)
    }
  }

  /// When a runner was removed; 0 if it was not, or has been registered since.
  private func vacancy(of runner: RunnerName) async -> Int64 {
    // An older node writes only this record.
    let removal = await records.keeper?.record(.runnerRemoval, runner.rawValue)
    let removedAt = removal.map { $0.isRemoved ? Int64(clamping: $0.version) : 0 } ?? 0
    return max(removedAt, keys.tenure(of: Tenure.subject(of: runner)).vacatedAt)
  }

  /// Ends the rights to a removed runner before its name is used again, unless one of its own keys brings it back.
  func registering(_ runner: RunnerName, _ access: any CatalogAccess) async throws(JSONRPCError) {
    let vacatedAt = await vacancy(of: runner)
    guard vacatedAt > 0 else { return }
    try await host.requireReady()
    let isOwnKey = access.limitedSince.map { $0.milliseconds <= vacatedAt } ?? false
    let templates = isOwnKey ? [] : subjects(of: runner).dropFirst().map(\.name)
    for (kind, names) in [(RecordKind.templateTenure, templates), (.runnerTenure, [ExactText(runner.rawValue)])] {
      try await records.change([kind], each: names) { (_, known, _) throws(JSONRPCError) in
        var tenure = Tenure(known)
        (tenure.vacatedAt, tenure.droppedAt) = (0, nil)
        if !isOwnKey { tenure.start = max(tenure.start, vacatedAt) }
        return tenure == Tenure(known) ? nil : .set(body: tenure.wireBytes)
      }
    }
  }

  // MARK: Keys

  /// The time of a new key, which follows all that has happened to its templates and runners.
  func creationTime(templates: [TemplateName], runners: [RunnerName]) async -> Timestamp {
    let subjects = templates.map { Tenure.subject(of: $0) } + runners.map { Tenure.subject(of: $0) }
    var times = subjects.map { keys.tenure(of: $0).start }
    for runner in Set(runners + templates.flatMap { host.catalog.templates[$0]?.runners ?? [] }) {
      times.append(await vacancy(of: runner))
    }
    return Timestamp(milliseconds: times.reduce(Timestamp.now.milliseconds) { max($0, $1 + 1) })
  }
}
