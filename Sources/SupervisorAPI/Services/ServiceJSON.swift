import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// Returns each service's definition, state and copies.
  func describe(services: [Service], _ grant: Grant, _ call: APICall) async -> [JSON] {
    if services.isEmpty { return [] }
    let statuses = await registry.services.serviceStatuses(services).map {
      call.marking($0.json(namingHolders: grant.runners == nil), lacking: $0.unreachable)
    }
    return await addingOwners(.service, to: statuses)
  }
}

extension ServiceStatus {
  fileprivate func json(namingHolders: Bool) -> JSON {
    var object: JSONObject = ["name": .string(service.name.rawValue)]
    for member in service.members.members { object[member.key] = member.value }
    object["revision"] = .int(Int64(service.current.number))
    if let release = service.current.program.release, release.code != nil { object["release"] = .string(release.id) }
    if let target = service.rollbackTarget {
      object["previous_revision"] = .int(Int64(target.number))
      if let time = target.replacedAt { object["previous_replaced_at"] = .time(time) }
    }
    object["state"] = .string(state.rawValue)
    let held = namingHolders ? holders.map { ", held by \($0)" } : nil
    object["reason"] = reason.map { JSON.string($0 + (held ?? "")) } ?? JSON.null
    if state == .running, !isProven { object["unproven"] = true }
    if !service.shouldRun { object["stopped_by"] = .string(service.isStopped ? "service" : "runner") }
    if !warnings.isEmpty { object["warnings"] = .array(warnings.map(JSON.string)) }
    object["desired"] = .int(Int64(desired))
    object["ready"] = .int(Int64(ready))
    object["copies"] = .array(copies.map { $0.json })
    return .object(object)
  }
}

extension CopyReport {
  fileprivate var json: JSON {
    var object: JSONObject = [
      "node": .string(node.rawValue), "replica": .int(Int64(replica)), "state": .string(state.rawValue),
      "revision": .int(Int64(revisionNumber)), "restarts": .int(Int64(restarts)),
    ]
    object["uptime_seconds"] = uptimeSeconds.map { JSON.double(($0 * 1000).rounded() / 1000) } ?? JSON.null
    object["pid"] = pid.map { JSON.int(Int64($0)) } ?? JSON.null
    object["memory_bytes"] = memoryBytes.map { JSON.int(Int64($0)) } ?? JSON.null
    object["last_error"] = lastError.map(JSON.string) ?? JSON.null
    return .object(object)
  }
}
