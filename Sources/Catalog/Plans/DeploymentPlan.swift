import ExactText
import Gossip
import JSONRPC
import JobModel

/// A deployment as it is stored: all that it changes, who has made it, and how far it is. Once it has ended, it is an
/// entry in its runners' histories. It holds no credential and no secret's value.
package struct DeploymentPlan: Hashable, Sendable {
  package enum Kind: String, Sendable {
    case apply, rollback
    /// It was written without steps.
    case set
  }

  /// What the plan does to one runner's release.
  package struct Part: Hashable, Sendable {
    package let runner: RunnerName
    package let number: Int
    package let parent: Int?
    /// The entry to which a rollback returns.
    package var restores: Int?
    package let before, after: Release
    package var migrates = false
    package var migration: Migration?

    /// Whether the nodes must report that they have its code.
    package var needsTrees: Bool { after.code != nil && after != before }

    package init(runner: RunnerName, number: Int, parent: Int?, before: Release, after: Release) {
      (self.runner, self.number, self.parent, self.before, self.after) = (runner, number, parent, before, after)
    }
  }

  /// What a caller says about a plan.
  package struct Terms: Hashable, Sendable {
    package let id: String
    package var commit: String?
    package var keepsOnFailure = false

    /// - Parameter id: `nil` for a random one.
    package init(id: String? = nil) { self.id = id ?? String(UInt64.random(in: 1 << 60 ... .max), radix: 16) }

    /// Parses `id`, `commit` and `keep_on_failure`.
    package init(_ params: Params) throws(JSONRPCError) {
      self.init(id: try params.optionalString("id"))
      guard (1...64).contains(id.utf8.count), StoredSecret.isName(id), !id.contains(".") else {
        throw params.invalid("id", expected: #"1 to 64 ASCII letters, digits, "_" or "-""#)
      }
      (commit, keepsOnFailure) = (
        try params.optionalString("commit"), try params.bool("keep_on_failure", default: false)
      )
      if let commit, commit.utf8.count > 100 || commit.utf8.contains(where: { $0 < 0x20 || $0 == 0x7F }) {
        throw params.invalid("commit", expected: "at most 100 bytes without control characters")
      }
    }
  }

  package let terms: Terms
  package let kind: Kind
  /// The name under which its definitions were applied.
  package var name: String?
  package let author: PlanAuthor
  package let startedAt: Timestamp
  /// The halted plan whose changes it has taken over.
  package var inherited: String?
  /// Sorted by runner, and never empty. The owner of the first runner drives the plan.
  package var parts: [Part]
  /// In the order in which they are written.
  package var changes: [PlannedChange] = []
  package var progress = PlanProgress()

  /// Leaves room in the record for errors, notes and the output of migrations.
  static let maximumBytes = Record.maximumLargeBodyBytes - 128 * 1024

  package init(_ terms: Terms, _ kind: Kind, by author: PlanAuthor, at time: Timestamp, parts: [Part]) {
    (self.terms, self.kind, self.author, startedAt, self.parts) = (terms, kind, author, time, parts)
  }

  package var id: String { terms.id }

  /// All runners that it concerns, including those that it does not lock.
  package var runners: [RunnerName] { parts.map(\.runner) + changes.flatMap(\.runners) }

  /// Why it has failed, for a reader of some runners. The text may quote the output of their programs.
  package func error(for isReadable: (RunnerName) -> Bool) -> String? {
    guard let failure = progress.failure else { return nil }
    let isShown = failure.isRequested || (failure.runner.map { [$0] } ?? runners).allSatisfy(isReadable)
    return isShown ? failure.reason : "the cause may concern another runner"
  }

  package func part(of runner: RunnerName) -> Part? { parts.first { $0.runner == runner } }

  /// The changes that a step writes.
  package func changes(of step: PlanProgress.Step) -> [PlannedChange] {
    let hasCode = parts.contains { $0.migrates || $0.before.code?.tree != $0.after.code?.tree }
    return changes.filter { $0.step(inPlanWithCode: hasCode) == step }
  }

  /// The changes that may be in force after a failure.
  package var begun: [PlannedChange] {
    let steps = PlanProgress.Step.allCases.filter { $0 <= progress.failedStep ?? progress.step }
    let written = Set(steps.flatMap { changes(of: $0).map(\.title) })
    return changes.filter { $0.isInherited || written.contains($0.title) }
  }

  /// The code to which a rollback could return, or which is being deployed.
  var code: [RunnerCode] {
    let isOver = progress.finalOutcome == .failed || progress.finalOutcome == .withdrawn
    return isOver ? [] : parts.flatMap { [$0.before.code, $0.after.code] }.compactMap(\.self)
  }
}

// The record is a JSON object, and is named by the plan's id. Readers ignore members that they do not know.

extension DeploymentPlan {
  package init?(_ record: Record?) {
    guard let record, !record.isRemoved else { return nil }
    self.init(id: record.name.rawValue, body: record.body)
  }

  package init?(id: String, body: [UInt8]) {
    guard let json = try? JSON.parse(body), let kind = Kind(rawValue: json["kind"]?.stringValue ?? ""),
      let author = PlanAuthor(json["author"]), let time = json["started_at"]?.intValue,
      let progress = PlanProgress(json["progress"]), let parts = json["runners"]?.arrayValue,
      let changes = json["changes"]?.arrayValue
    else { return nil }
    var terms = Terms(id: id)
    (terms.commit, terms.keepsOnFailure) = (json["commit"]?.stringValue, json["keep_on_failure"] == true)
    self.init(terms, kind, by: author, at: Timestamp(milliseconds: time), parts: parts.compactMap(Part.init))
    (name, inherited) = (json["name"]?.stringValue, json["inherited"]?.stringValue)
    (self.changes, self.progress) = (changes.compactMap(PlannedChange.init), progress)
    guard !parts.isEmpty, self.parts.count == parts.count, self.changes.count == changes.count else { return nil }
  }

  package var body: [UInt8] {
    let json: JSON = [
      "kind": .string(kind.rawValue), "name": JSON(text: name), "author": author.stored,
      "started_at": .int(startedAt.milliseconds), "commit": JSON(text: terms.commit),
      "keep_on_failure": .bool(terms.keepsOnFailure), "inherited": JSON(text: inherited),
      "runners": .array(parts.map(\.stored)), "changes": .array(changes.map(\.stored)), "progress": progress.stored,
    ]
    return json.serialized()
  }
}

extension DeploymentPlan.Part {
  fileprivate init?(_ json: JSON) {
    guard let runner = json["name"]?.stringValue.flatMap({ try? RunnerName($0) }),
      let number = json["number"]?.countValue, let before = Release(stored: json["before"], of: runner),
      let after = Release(stored: json["after"], of: runner)
    else { return nil }
    self.init(runner: runner, number: number, parent: json["parent"]?.countValue, before: before, after: after)
    (restores, migrates) = (json["restores"]?.countValue, json["migrates"] == true)
    migration = Migration(json["migration"])
  }

  fileprivate var stored: JSON {
    [
      "name": .string(runner.rawValue), "number": JSON(count: number), "parent": JSON(count: parent),
      "restores": JSON(count: restores), "before": .object(before.storedMembers), "after": .object(after.storedMembers),
      "migrates": .bool(migrates), "migration": migration?.stored ?? .null,
    ]
  }
}
