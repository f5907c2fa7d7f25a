import Cluster
import ExactText
import Gossip
import JSONRPC
import Supervisor

// Keys at run time: `key.create`, `key.list`, `key.revoke`. They are records, so every node knows them within a second.
// `key.current` describes the caller's own key, so that a client can hide the actions that it does not allow.

extension SupervisorAPI {
  /// The maximum number of valid keys, chosen to exceed the number of people and programs that use one cluster.
  static let maximumKeys = 4096
  /// The maximum number of key records, including revoked keys, which are kept forever if they have no expiry.
  static let maximumKeyRecords = 16_384

  var keyMethods: [String: Method<APICall>] {
    [
      "key.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(
          params, call,
          fields: ["secret", "name", "scopes", "runners", "templates", "expires_at", "caller_id"])
        let name: KeyName = try params.name("name")
        let secret = Authenticator.makeSecret()
        var key = try params.createdKey(hash: CreatedKey.hash(of: secret))
        key.createdAt = await writers.timeOfKey(templates: key.templates ?? [], runners: key.runners ?? [])
        let notice = key.isSubmitter ? try await checkConfinement() : nil
        try await create(name, key, by: grant)
        if notice != nil {
          do throws(JSONRPCError) { try await startConfinement() } catch {
            // Nobody has the secret, and the name must be free for the next try.
            try await revoke(name)
            throw error
          }
        }
        var answer: JSONObject = ["name": .string(name.rawValue), "key": .string(secret)]
        key.describe(in: &answer)
        if let notice { answer["notice"] = .string(notice) }
        if key.isSubmitter, let warning = await registry.survey.isolations().keyWarning {
          answer["warning"] = .string(warning)
        }
        return .object(answer)
      },
      "key.list": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret"])
        let now = Timestamp.now
        var keys: [JSON] = []
        for record in await records?.records ?? [] where record.kind == CreatedKey.kind {
          if let key = describeKey(record, by: await creator(of: record), at: now) { keys.append(key) }
        }
        return .array(keys)
      },
      "key.current": Method(byName: ["secret"]) { (params, call) throws(JSONRPCError) in
        let secret = try params.optionalString("secret")
        let holder = try authenticator.holder(secret: secret, call, orTrigger: true)
        var answer: JSONObject = [
          "name": holder.name.map(JSON.string) ?? .null,
          "scopes": .array(Scope.allCases.filter(holder.scopes.contains).map { .string($0.rawValue) }),
          "runners": holder.grant.runners.map { .array($0.sorted().map { .string($0.rawValue) }) } ?? .null,
        ]
        if let names = holder.grant.templates {
          answer["templates"] = .array(names.sorted().map { .string($0.rawValue) })
        }
        if let caller = holder.grant.caller { answer["caller_id"] = .string(caller.rawValue) }
        return .object(answer)
      },
      "key.revoke": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"])
        try await revoke(try params.name("name"))
        return .null
      },
    ]
  }

  private func create(_ name: KeyName, _ key: CreatedKey, by grant: Grant) async throws(JSONRPCError) {
    // Until it has joined the cluster, a node does not know which names are taken.
    if let reason = await registry.membership.unreadiness { throw .unavailable(reason, retryAfterMilliseconds: 500) }
    for template in key.templates ?? [] { _ = try writers.templates.template(template, grant) }
    let droppedAt = key.forgottenAt.map { UInt64(clamping: $0.milliseconds) }
    try await createCredential(CreatedKey.kind, name.rawValue, body: key.body, droppedAt: droppedAt, by: grant) {
      (known, all) throws(JSONRPCError) in
      let now = Timestamp.now
      func isValid(_ record: Record) -> Bool {
        let present = CreatedKey(body: record.body).map(authenticator.created.narrowed)
        return !record.isRemoved && present?.hasExpired(at: now) != true && present?.isOrphaned != true
      }
      if let known, isValid(known) {
        throw .conflict("Key \"\(name)\" already exists", data: ["key": .string(name.rawValue)])
      }
      // The new key's record replaces the record that revokes the former key of this name, so it must be kept at least
      // as long. Otherwise a node that missed both changes could bring the revoked key back after the purge.
      if let known, known.isRemoved, let former = CreatedKey(body: known.body), !key.isKept(asLongAs: former) {
        throw .conflict(
          "The name \"\(name)\" belongs to a revoked key with a later expiry; use another name",
          data: ["key": .string(name.rawValue)])
      }
      if all.liveCount(of: CreatedKey.kind) < Self.maximumKeys, all.count(of: CreatedKey.kind) < Self.maximumKeyRecords
      {
        return
      }
      let records = all.all(of: CreatedKey.kind)
      let valid = records.count(where: isValid)
      guard valid < Self.maximumKeys else {
        throw .wrongState(
          "The limit of \(valid) keys is reached; revoke unused keys",
          data: ["limit": .int(Int64(Self.maximumKeys))])
      }
      guard known != nil || records.count < Self.maximumKeyRecords else {
        throw .wrongState(
          "The limit of \(records.count) stored key names is reached; give keys an expires_at, so that "
            + "their names can be forgotten",
          data: ["limit": .int(Int64(Self.maximumKeyRecords))])
      }
    }
  }

  private func revoke(_ name: KeyName) async throws(JSONRPCError) {
    try await writers.records.change(CreatedKey.kind, name.rawValue) { (known, _) throws(JSONRPCError) in
      guard let known else { throw .notFound("key", name.rawValue) }
      return known.isRemoved ? nil : .remove(body: known.body)
    }
  }
}

extension CreatedKey {
  func hasExpired(at now: Timestamp) -> Bool { expiresAt.map { $0 <= now } ?? false }

  /// Adds the key's scopes, restrictions and dates to a response.
  fileprivate func describe(in object: inout JSONObject) {
    object["scopes"] = .array(Scope.allCases.filter(scopes.contains).map { .string($0.rawValue) })
    object["runners"] = runners.map { .array($0.map { .string($0.rawValue) }) } ?? .null
    if let templates { object["templates"] = .array(templates.map { .string($0.rawValue) }) }
    if let caller { object["caller_id"] = .string(caller.rawValue) }
    object["created_at"] = JSON.time(createdAt)
    object["expires_at"] = JSON.time(expiresAt)
  }
}

extension SupervisorAPI {
  /// - Returns: `nil` for a record of another kind, or one that this version does not understand.
  private func describeKey(_ record: Record, by creator: JSON, at now: Timestamp) -> JSON? {
    guard record.kind == CreatedKey.kind, let stored = CreatedKey(body: record.body) else { return nil }
    let key = authenticator.created.narrowed(stored)
    var object: JSONObject = ["name": .string(record.name.rawValue)]
    object["state"] = record.isRemoved || key.isOrphaned ? "revoked" : key.hasExpired(at: now) ? "expired" : "valid"
    key.describe(in: &object)
    let lost = Set(stored.limits).subtracting(key.limits).sorted().map(\.name.rawValue)
    if !lost.isEmpty { object["deleted"] = JSON(strings: lost) }
    object["created_by"] = creator
    object["node"] = .string(record.author.rawValue)
    return .object(object)
  }
}

extension Params {
  fileprivate func createdKey(hash: [UInt8]) throws(JSONRPCError) -> CreatedKey {
    let templates: [TemplateName]? = try keyLimit("templates", ifNull: "an ordinary key")
    for field in ["scopes", "runners"] where templates != nil {
      if let value = optional(field), value != .array([]) {
        throw invalid(field, expected: "no \(field), since a key with templates can only trigger them")
      }
    }
    let scopes: Set<Scope> = templates == nil ? try self.scopes() : []
    var runners: [RunnerName]? = []
    if templates == nil { runners = try keyLimit("runners", ifNull: "all") }
    if runners != nil, scopes.contains(.admin) {
      throw invalid("runners", expected: "no runners, since the scope admin covers all runners")
    }
    let now = Timestamp.now
    let end = try time("expires_at")
    if let end, end <= now { throw invalid("expires_at", expected: "a time in the future") }
    var key = CreatedKey(hash: hash, scopes: scopes, runners: runners, createdAt: now, expiresAt: end)
    key.templates = templates
    key.caller = try optionalName("caller_id")
    guard key.body.count <= Record.maximumBodyBytes else {
      throw invalid("caller_id", expected: "at most \(CreatedKey.maximumRunnerBytes) bytes together with the runners")
    }
    return key
  }

  private func scopes() throws(JSONRPCError) -> Set<Scope> {
    let expected = "a list of \(Scope.allCases.map { "\"\($0.rawValue)\"" }.joined(separator: ", ")), at least one"
    let words = try list("scopes", expected: expected, \.stringValue) ?? []
    let scopes = words.compactMap { Scope(exactly: $0) }
    guard !scopes.isEmpty, scopes.count == words.count else { throw invalid("scopes", expected: expected) }
    return Set(scopes)
  }

  /// Parses the runners or templates to which a key is limited.
  private func keyLimit<Limit: Name>(_ field: String, ifNull: String) throws(JSONRPCError) -> [Limit]? {
    let expected = "a list of names of \(field), at least one, or null for \(ifNull)"
    guard let words = try list(field, expected: expected, \.stringValue) else { return nil }
    var names: Set<Limit> = []
    for word in words {
      do { names.insert(try Limit(word)) } catch {
        throw invalid(field, expected: "names of \(field); one \(error.reason)")
      }
    }
    guard !names.isEmpty else { throw invalid(field, expected: expected) }
    let bytes = names.reduce(0) { $0 + 1 + $1.rawValue.utf8.count }
    guard names.count <= 255, bytes <= CreatedKey.maximumRunnerBytes else {
      throw invalid(
        field,
        expected:
          "at most 255 names, and \(CreatedKey.maximumRunnerBytes) bytes in total, counting one extra byte per name")
    }
    return names.sorted()
  }
}
