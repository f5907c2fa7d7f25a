import ExactText
import Gossip
import JSONRPC
import JobModel

// A service's record is a JSON object. Readers ignore members that they do not know.

extension Service {
  package init?(_ record: Record?) {
    guard let record, !record.isRemoved else { return nil }
    self.init(name: ServiceName(trusted: record.name.rawValue), body: record.body)
  }

  package init?(name: ServiceName, body: [UInt8]) {
    guard let object = (try? JSON.parse(body))?.objectValue else { return nil }
    guard let revision = ServiceRevision(object["current"], name: name) else { return nil }
    self.init(name: name, current: revision)
    do throws(JSONRPCError) { try readSettings(Params(object)) } catch { return nil }
    // The services of earlier releases lack the member, and all fail over.
    if hasLocalFiles, object["failover"] != .bool(false) { failover = true }
    id = Int(object["id"]?.intValue ?? 0)
    previous = ServiceRevision(object["previous"], name: name)
    if previous == nil, object["previous"]?.isNull == false { return nil }
    earlier = ServiceRevision(object["rollback"], name: name)
    pin.id = Int(object["pin_id"]?.intValue ?? 0)
    pin.formerNodes = (object["former_nodes"]?.arrayValue ?? []).compactMap {
      $0.stringValue.map(NodeName.init(trusted:))
    }
    sizedAt = object["sized_at"]?.intValue ?? 0
    isStopped = object["stopped"]?.boolValue ?? false
    runnerStop = RunnerStop(rawValue: object["runner_stop"]?.stringValue ?? "")
  }

  package var body: [UInt8] {
    var object: JSONObject = [
      "nodes": .string(nodes.rawValue), "count": .int(Int64(count)), "current": current.stored,
      "stopped": .bool(isStopped), "id": .int(Int64(id)),
    ]
    if let node = pin.node { object["node"] = .string(node.rawValue) }
    if hasLocalFiles { object["failover"] = .bool(failover == true) }
    if pin.id != 0 { object["pin_id"] = .int(Int64(pin.id)) }
    if !pin.formerNodes.isEmpty { object["former_nodes"] = JSON(strings: pin.formerNodes.map(\.rawValue)) }
    if healthyAfterSeconds > 0 { object["healthy_after"] = .double(healthyAfterSeconds) }
    if sizedAt > 0 { object["sized_at"] = .int(sizedAt) }
    if let previous { object["previous"] = previous.stored }
    if let earlier { object["rollback"] = earlier.stored }
    if let runnerStop { object["runner_stop"] = .string(runnerStop.rawValue) }
    return JSON.object(object).serialized()
  }
}

extension ServiceRevision {
  fileprivate init?(_ json: JSON?, name: ServiceName) {
    guard let id = json?["id"]?.intValue, let number = json?["number"]?.intValue,
      let fields = json?["program"]?.objectValue, var program = try? ServiceProgram(Params(fields), name: name)
    else { return nil }
    program.release = Release(stored: json?["release"], of: program.job.runner)
    if program.release == nil, json?["release"] != nil { return nil }
    if StepRules(text: json?["rules"]?.stringValue ?? "").errexit {
      program.job = program.job.changingOptions { $0.rules.errexit = true }
    }
    self.init(id: Int(id), number: Int(number), program: program)
    hasTrial = json?["trial"] == true
    for (name, version) in json?["secrets"]?.objectValue?.members ?? [] { secrets[ExactText(name)] = version.intValue }
    replacedAt = json?["replaced_at"]?.intValue.map { Timestamp(milliseconds: $0) }
  }

  fileprivate var stored: JSON {
    var object: JSONObject = [
      "id": .int(Int64(id)), "number": .int(Int64(number)), "program": .object(program.members),
    ]
    if let release = program.release { object["release"] = .object(release.storedMembers) }
    if program.job.rules.errexit { object["rules"] = .string(program.job.rules.text) }
    if hasTrial { object["trial"] = true }
    if !secrets.isEmpty {
      let versions = secrets.sorted { $0.key < $1.key }.map { ($0.key.rawValue, JSON.int($0.value)) }
      object["secrets"] = .object(JSONObject(members: versions))
    }
    if let replacedAt { object["replaced_at"] = .int(replacedAt.milliseconds) }
    return .object(object)
  }
}
