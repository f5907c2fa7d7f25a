import JobModel

/// Records the renewals of job leases whose owner is unreachable, and revokes leases (`RecordedRenewals`).
///
/// The count is in the column `start_ticks`. A leased job has no process on its owner, so the column is otherwise unused,
/// no release reads it without a `pid`, and the end of the attempt clears it.
final class RenewalRecorder {
  struct Revocation {
    let id: JobID
    let lease: JobLease
    let known: RecordedRenewals
  }

  private static let runsUnderLease =
    "\(SQL.lookup("j.id", "x.id")) AND \(SQL.status) = 2 AND split_part(j.lease, ' ', 1) = x.number"

  private let context: StoreContext
  private let committer: Committer
  private(set) var renewals: Gatherer<Never, WorkLease, Bool>!
  private(set) var revocations: Gatherer<Never, Revocation, RecordedRenewals?>!

  init(_ context: StoreContext, committer: Committer) {
    (self.context, self.committer) = (context, committer)
    renewals = Gatherer(context, pause: .seconds(1)) { [unowned self] (leases) async throws(BatchFailure) in
      do throws(JobStoreError) { return try await renew(leases) } catch { throw BatchFailure(error: error) }
    }
    revocations = Gatherer(context, pause: .milliseconds(10)) { [unowned self] (requests) async throws(BatchFailure) in
      do throws(JobStoreError) { return try await revoke(requests) } catch { throw BatchFailure(error: error) }
    }
  }

  private func renew(_ leases: [WorkLease]) async throws(JobStoreError) -> [Bool] {
    // Several nodes may renew the same jobs. Skipping locked rows avoids deadlocks, and their holders try again.
    let renew = Statement(
      sql: """
        UPDATE hero_jobs SET start_ticks = coalesce(start_ticks, 0) + 1 WHERE id = ANY(ARRAY(
          SELECT j.id FROM unnest($1::text[], $2::text[]) AS x(id, number) JOIN hero_jobs AS j ON \(Self.runsUnderLease)
          WHERE coalesce(j.start_ticks, 0) >= 0 AND EXISTS (
            SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND n.beat >> 32 = \(LeaseKeeper.beatMarker))
          FOR UPDATE OF j SKIP LOCKED))
        RETURNING id, lease
        """,
      parameters: [.names(leases.map(\.job)), Self.numbers(leases.map(\.number))])
    var renewed: [JobID: UInt64] = [:]
    for row in try await committer.write([renew])[0].rows {
      renewed[row.name(0)] = row.text(1).flatMap(JobLease.init(text:))?.number
    }
    return leases.map { renewed[$0.job] == $0.number }
  }

  private func revoke(_ requests: [Revocation]) async throws(JobStoreError) -> [RecordedRenewals?] {
    let revoke = Statement(
      sql: """
        UPDATE hero_jobs AS j SET start_ticks =
          CASE WHEN coalesce(j.start_ticks, 0) = x.known THEN \(RecordedRenewals.revoked.count) ELSE j.start_ticks END
        FROM unnest($2::text[], $3::text[], $4::bigint[]) AS x(id, number, known)
        WHERE \(Self.runsUnderLease) AND j.session = $1 RETURNING j.id, x.number, j.start_ticks
        """,
      parameters: [
        .int(context.session), .names(requests.map(\.id)), Self.numbers(requests.map(\.lease.number)),
        .ints(requests.map(\.known.count)),
      ])
    var counts: [JobID: (number: UInt64?, count: Int64)] = [:]
    for row in try await committer.write([revoke])[0].rows {
      counts[row.name(0)] = (UInt64(row.text(1)!, radix: 16), row.int(2) ?? 0)
    }
    return requests.map { request in
      counts[request.id].flatMap { $0.number == request.lease.number ? RecordedRenewals(count: $0.count) : nil }
    }
  }

  private static func numbers(_ numbers: [UInt64]) -> Parameter { .texts(numbers.map { String($0, radix: 16) }) }
}
