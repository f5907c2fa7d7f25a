import Catalog
import Cluster
import EventLoop
import Gossip
import JSONRPC
import Supervisor
import TLS

/// What a node needs to admit others to its cluster.
package protocol JoinSource: Sendable {
  /// The name of this node.
  var node: NodeName { get }
  /// Whether the cluster has a shared store.
  var usesPostgres: Bool { get }
  /// Reads the cluster's current credentials and the fingerprint of its CA.
  func invitation() async throws(JSONRPCError) -> (credentials: JSON, fingerprint: [UInt8])
}

extension SupervisorAPI {
  /// How many members a token and a new node's seeds name.
  private static let contactCount = 3

  var joinMethods: [String: Method<APICall>] {
    [
      "token.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "expires_in_seconds"])
        let seconds = try params.wholeSeconds("expires_in_seconds", in: 1...31_536_000) ?? JoinToken.defaultSeconds
        let fingerprint = try await invitation().fingerprint
        try await requireMembership()
        let addresses = await contacts().map { String($0.api.trimmingPrefix("https://")) }
        let token = JoinToken(addresses: addresses, fingerprint: fingerprint)
        let issued = IssuedToken(token, seconds: seconds)
        try await createCredential(
          IssuedToken.kind, issued.id, body: issued.body, droppedAt: issued.droppedAt, by: grant,
          check: { (_, _) throws(JSONRPCError) in })
        audit?.changedInPart("token.create", ["token": issued.id], params, call, authenticator)
        var answer = issued.json
        answer["token"] = .string(token.text)
        let isOnlyNode = await registry.membership.members().count == 1
        if isOnlyNode, joinSource?.usesPostgres == false { answer["needs_sqlite_flag"] = true }
        return .object(answer)
      },
      "token.list": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret"])
        return .array(await listedTokens())
      },
      "token.revoke": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "id"])
        let id: KeyName = try params.name("id")
        try await writers.records.change(IssuedToken.kind, id.rawValue) { (known, _) throws(JSONRPCError) in
          guard let known else { throw .notFound("token", id.rawValue) }
          return known.isRemoved ? nil : .remove(body: known.body)
        }
        return .null
      },
      "cluster.join": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await requireMembership()
        try await requireToken(try params.optionalString("token_secret") ?? "", call)
        try params.refuseOthers(than: ["token_secret", "node", "claim", "address", "dry_run"])
        let node: NodeName = try params.name("node")
        let claim = SHA256.digest(try params.string("claim").utf8)
        let isDryRun = try params.bool("dry_run", default: false)
        let credentials = try await invitation().credentials
        if let address = try params.optionalString("address", atMostBytes: 1024) {
          try await reserve(node, for: claim, isDryRun: true)
          try await reserve(address: address, for: claim, isDryRun: isDryRun)
        }
        try await reserve(node, for: claim, isDryRun: isDryRun)
        let seeds = JSON.array(await contacts().map { .string($0.address) })
        var answer: JSONObject = ["seeds": seeds, "store": joinSource?.usesPostgres == true ? "postgres" : "sqlite"]
        answer["members"] = .int(Int64(await registry.membership.members().count))
        answer["isolation"] = await registry.survey.isolations().json
        let pinned = registry.catalog.services.all.filter { registry.catalog.services.home(of: $0) == node }
        if !pinned.isEmpty { answer["pinned_services"] = JSON(strings: pinned.map(\.name.rawValue)) }
        if !isDryRun { answer["cluster"] = credentials }
        return .object(answer)
      },
    ]
  }

  /// Until a node has joined, it may lack members and revocations.
  private func requireMembership() async throws(JSONRPCError) {
    if let reason = await registry.membership.unreadiness { throw .unavailable(reason, retryAfterMilliseconds: 500) }
  }

  private func invitation() async throws(JSONRPCError) -> (credentials: JSON, fingerprint: [UInt8]) {
    guard let joinSource else {
      throw .wrongState(
        "This node cannot admit others: it needs cluster.tls.ca_key, an admin key and one certificate for cluster.tls "
          + "and api.tls, as `cluster init` sets them", data: [:])
    }
    return try await joinSource.invitation()
  }

  /// This node, followed by other live members.
  private func contacts() async -> ArraySlice<ClusterMember> {
    let members = await registry.membership.members()
    let peers = members.filter { $0.name != joinSource?.node && $0.state == "alive" }
    return (members.filter { $0.name == joinSource?.node } + peers).prefix(Self.contactCount)
  }

  private func listedTokens() async -> [JSON] {
    var listed: [(createdAt: Timestamp, json: JSON)] = []
    for record in await records?.records ?? [] {
      guard let token = IssuedToken(record) else { continue }
      var object = token.json
      object["created_by"] = await creator(of: record)
      listed.append((token.createdAt, .object(object)))
    }
    return listed.sorted { $0.createdAt < $1.createdAt }.map(\.json)
  }

  private func requireToken(_ secret: String, _ call: APICall) async throws(JSONRPCError) {
    let hash = CreatedKey.hash(of: secret)
    let record = await records?.record(IssuedToken.kind, IssuedToken.id(hash: hash))
    guard let token = record.flatMap({ IssuedToken($0) }), token.hash == hash else {
      call.add(wrongKey: "unknown")
      throw .unauthorized("the join token is not known to this cluster")
    }
    let state = token.state
    guard state != .valid else { return }
    call.add(wrongKey: state.rawValue)
    throw .unauthorized(
      state == .revoked ? "the join token was revoked" : "the join token expired at \(token.expiresAt)")
  }

  /// A new machine may take over the address of a member that is gone.
  private func reserve(address text: String, for claim: [UInt8], isDryRun: Bool) async throws(JSONRPCError) {
    guard let address = try? SocketAddress(parsing: text).description else {
      throw .invalidParams(field: "address", expected: "IP:PORT")
    }
    let live = await registry.membership.members().filter { $0.state == "alive" || $0.state == "suspect" }
    if let member = live.first(where: { $0.address == address }) {
      throw .conflict(
        "The address \(address) is taken by the member \"\(member.name)\"", data: ["address": .string(address)])
    }
    try await writers.records.change(NameReservation.kind, "@\(address)") { (known, _) throws(JSONRPCError) in
      guard !NameReservation.blocks(known, claim) else {
        throw .conflict(
          "The address \(address) is taken by a node that joined within the last hour and has not started yet",
          data: ["address": .string(address)])
      }
      return isDryRun ? nil : .set(body: claim)
    }
  }

  private func requireReusable(_ member: ClusterMember) async throws(JSONRPCError) {
    var message = "The name \"\(member.name)\" is taken by the member at \(member.address) (\(member.state))"
    if member.state == "failed" || member.state == "left" {
      let obstacle = try await mapErrors { () async throws(SupervisorError) in
        try await registry.membership.obstacleToReusing(member.name)
      }
      guard let obstacle else { return }
      message += ": \(obstacle)"
    }
    throw .conflict(message, data: ["node": .string(member.name.rawValue), "state": .string(member.state)])
  }

  /// A service outlasts the member that has its files, and would start on the new machine's empty directory.
  private func requireNoWaitingService(for node: NodeName) throws(JSONRPCError) {
    let services = registry.catalog.services
    guard let service = services.all.first(where: { !$0.isStopped && services.home(of: $0) == node }) else { return }
    throw .conflict(
      "The service \"\(service.name)\" waits for a node named \"\(node)\", and would start there without its files; "
        + "choose another name, or stop the service until you have restored them",
      data: ["node": .string(node.rawValue), "service": .string(service.name.rawValue)])
  }

  private func reserve(_ node: NodeName, for claim: [UInt8], isDryRun: Bool) async throws(JSONRPCError) {
    if let member = await registry.membership.members().first(where: { $0.name == node }) {
      try await requireReusable(member)
    }
    try requireNoWaitingService(for: node)
    try await writers.records.change(NameReservation.kind, node.rawValue) { (known, _) throws(JSONRPCError) in
      guard !NameReservation.blocks(known, claim) else {
        throw .conflict(
          "The name \"\(node)\" is taken by a node that joined within the last hour and has not started yet",
          data: ["node": .string(node.rawValue)])
      }
      return isDryRun ? nil : .set(body: claim)
    }
  }
}
