import Gossip
import JSONRPC
import JobModel

// The record of a runner's releases is a JSON object. Readers ignore members that they do not know.

extension Deployment {
  package init?(_ record: Record) {
    self.init(of: RunnerName(trusted: record.name.rawValue), body: record.body)
  }

  package init?(of runner: RunnerName, body: [UInt8]) {
    guard let json = try? JSON.parse(body), let release = Release(stored: json["current"], of: runner) else {
      return nil
    }
    self.init(of: runner)
    (current, previous) = (release, Release(stored: json["previous"], of: runner))
    changedAt = json["changed_at"]?.intValue.map { Timestamp(milliseconds: $0) }
    next = Lock(json["next"], of: runner)
    let (releases, entries) = (json["kept"]?.arrayValue ?? [], json["history"]?.arrayValue ?? [])
    (kept, history) = (releases.compactMap { Release(stored: $0, of: runner) }, entries.compactMap(Entry.init))
    idle = Set(json["idle"]?.arrayValue?.compactMap(\.stringValue) ?? [])
    guard previous != nil || json["previous"] == nil, next != nil || json["next"] == nil,
      kept.count == releases.count, history.count == entries.count
    else { return nil }
  }

  package var body: [UInt8] {
    var object: JSONObject = ["current": .object(current.storedMembers)]
    if let previous { object["previous"] = .object(previous.storedMembers) }
    if let changedAt { object["changed_at"] = .int(changedAt.milliseconds) }
    if let next { object["next"] = next.stored }
    if !kept.isEmpty { object["kept"] = .array(kept.map { .object($0.storedMembers) }) }
    if !idle.isEmpty { object["idle"] = .array(idle.sorted().map { .string($0) }) }
    if !history.isEmpty { object["history"] = .array(history.map(\.stored)) }
    return JSON.object(object).serialized()
  }
}

extension Deployment.Lock {
  fileprivate init?(_ json: JSON?, of runner: RunnerName) {
    guard let json, let release = Release(stored: json["release"], of: runner) else { return nil }
    guard let plan = json["plan"]?.stringValue else {
      self.init(plan: nil, release: release, stage: .halted)
      return
    }
    guard let stage = Deployment.Stage(rawValue: json["stage"]?.stringValue ?? "") else { return nil }
    self.init(
      plan: plan, release: release, stage: stage, migration: Migration(json["migration"]),
      undoneBy: json["undone_by"]?.stringValue, displaced: [Self(json["displaced"], of: runner)].compactMap(\.self))
  }

  fileprivate var stored: JSON {
    var object: JSONObject = ["release": .object(release.storedMembers)]
    guard let plan else {
      // Version 0.6.0 requires these.
      (object["token"], object["step"]) = ("halted", "uploading")
      return .object(object)
    }
    (object["plan"], object["stage"]) = (.string(plan), .string(stage.rawValue))
    if let migration { object["migration"] = migration.stored }
    if let undoneBy { object["undone_by"] = .string(undoneBy) }
    if let former = displaced.first { object["displaced"] = former.stored }
    return .object(object)
  }
}

extension Deployment.Entry {
  fileprivate init?(_ json: JSON) {
    guard let number = json["number"]?.countValue, let plan = json["plan"]?.stringValue,
      let follows = json["follows"]?.countValue
    else { return nil }
    self.init(
      number: number, plan: plan, follows: follows, parent: json["parent"]?.countValue,
      isSuccess: json["success"] == true)
  }

  fileprivate var stored: JSON {
    [
      "number": JSON(count: number), "plan": .string(plan), "follows": JSON(count: follows),
      "parent": JSON(count: parent), "success": .bool(isSuccess),
    ]
  }
}

extension JSON {
  /// A number that is not negative, and far from overflowing.
  var countValue: Int? { intValue.flatMap { (0..<1 << 53).contains($0) ? Int($0) : nil } }

  /// `nil` becomes null.
  package init(count: Int?) { self = count.map { .int(Int64($0)) } ?? .null }
  package init(text: String?) { self = text.map { .string($0) } ?? .null }
}
