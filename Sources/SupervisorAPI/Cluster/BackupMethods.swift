import Catalog
import JSONRPC
import Supervisor

extension SupervisorAPI {
  var backupMethods: [String: Method<APICall>] {
    [
      "store.export": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "cursor"])
        let cursor = try params.optionalString("cursor", atMostBytes: 1024)
        if cursor == nil { audit?.accepted("store.export", params, call, authenticator) }
        // Escaping at most doubles the text, and the rest of the response needs room too.
        let bytes = min(1 << 20, maximumResponseBytes / 4)
        let (chunk, next) = try await mapErrors { () async throws(SupervisorError) in
          try await registry.exports.export(after: cursor, maximumBytes: bytes)
        }
        return [
          "data": .string(chunk.text), "cursor": next.map(JSON.string) ?? .null, "jobs": .int(Int64(chunk.jobs)),
          "runners": .int(Int64(chunk.runners)),
        ]
      },
      "store.resume": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret"])
        let wasPaused = registry.catalog.isHeld
        try await writers.records.remove([.restoreHold], each: [RestoreHold.subject.name])
        return ["was_paused": .bool(wasPaused)]
      },
    ]
  }
}
