import JobModel

extension PostgresJobStore {
  public func begin() async throws(JobStoreError) { try await begin(keeping: []) }

  package func begin(keeping jobs: [JobID]) async throws(JobStoreError) { try await lease.begin(keeping: jobs) }

  package func keepLease() { lease.outlastsProcess = true }

  package nonisolated var nodeLease: Duration { options.lease }

  package func renewLease() async { await lease.renew() }

  public func leaseLoss() -> String? { lease.lossReason }

  public func declareLeaseOver() -> Bool { lease.declareOver() }

  public func peerLeases() async throws(JobStoreError) -> [PeerLease] { try await peers.read() }

  @discardableResult
  public func end(_ leases: [NodeLease]) async throws(JobStoreError) -> [NodeLease] { try await peers.end(leases) }

  public func noteJoined(at address: String) async throws(JobStoreError) {
    lease.noteJoined(at: address)
    guard pool.schema.isWritable else { return }
    _ = try await committer.write([
      .localCommit,
      Statement(
        sql: "UPDATE hero_nodes SET address = $2 WHERE session = $1", parameters: [.int(session), .text(address)]),
    ])
  }

  public func leases(of node: NodeName, at address: String) async throws(JobStoreError) -> [NodeLease] {
    let query = Statement(
      sql: """
        SELECT session FROM hero_nodes WHERE name = $1 AND address = $2 AND session <> $3 AND NOT is_over
        """, parameters: [.text(node.rawValue), .text(address), .int(session)])
    return try await pool.read([query])[0].rows.map { NodeLease(session: $0.int(0)!) }
  }

  public func leaseholders() async throws(JobStoreError) -> Set<NodeName> {
    let query = Statement(name: "leaseholders", sql: "SELECT name FROM hero_nodes WHERE NOT is_over")
    return Set(try await pool.read([query])[0].rows.map { NodeName(trusted: $0.text(0)!) })
  }
}
