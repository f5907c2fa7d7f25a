import Cluster
import Distributed
import EventLoop
import Gossip
import Logging

/// Deletes local copies of jobs that another node has started.
///
/// A job can exist on two nodes: it was created on one that was then declared dead, and again on the runner's next
/// owner. If the client started it on the first, the copy on the second stays `created` ("unstarted"), and calls that
/// wait for its result there would wait forever. The started job wins: the copy is deleted, and those calls look the
/// job up again.
///
/// Copies that are both still waiting are reconciled during transfer (`JobReceiver`).
actor DuplicateJobs: NodeActor {
  nonisolated let services: NodeServices
  private let store: any EmbeddedJobStore
  /// When each absent member went away.
  private var awaySince: [MemberName: Timestamp] = [:]

  init(_ services: NodeServices, _ store: any EmbeddedJobStore) {
    self.services = services
    self.store = store
  }

  /// Tracks when a member goes away, and checks for duplicate jobs when it returns.
  func memberChanged(_ member: Member) {
    guard member.name != node.member else { return }
    if !member.isPresent {
      let members = view.ownership.members
      awaySince = awaySince.filter { members[$0.key] != nil }
      if awaySince[member.name] == nil { awaySince[member.name] = .now }
    } else if let since = awaySince.removeValue(forKey: member.name) {
      context.tasks.start { await self.dropCopies(ofJobsAt: member.nodeName, createdFrom: since) }
    }
  }

  /// Deletes unstarted jobs that were created here during a peer's absence, if that peer has started them.
  private func dropCopies(ofJobsAt peer: NodeName, createdFrom since: Timestamp) async {
    var query = JobQuery(limit: 64)
    query.status = .created
    query.createdFrom = since
    while view.isPresent(peer.member), context.lifecycle.phase < .leaving {
      do {
        let page = try await store.query(query)
        for record in page.jobs where try await hasStarted(record.job, at: peer) {
          await dropCopy(of: record.job, at: peer)
        }
        guard let next = page.next else { return }
        query.cursor = next
      } catch {
        // The peer link may not be up yet.
        guard await view.change(within: .seconds(1)) else { return }
      }
    }
  }

  /// Checks in the background whether a job that is unstarted here was started on another node, and deletes the local
  /// copy if so. Called before a client's call waits for the job's result.
  func check(_ id: JobID) async {
    guard view.cluster != nil, let record = try? await store.record(id),
      record.status == .created
    else { return }
    context.tasks.start { await self.dropCopyIfStarted(record.job) }
  }

  /// Deletes the local, unstarted copy of a job if any peer has started it.
  private func dropCopyIfStarted(_ job: Job) async {
    _ = await view.ownership.peers.concurrentMap { peer in
      if (try? await self.hasStarted(job, at: peer)) == true { await self.dropCopy(of: job, at: peer) }
    }
  }

  /// Whether an identical job is running or has ended on a peer. Sends the full job only if the peer knows its id.
  private func hasStarted(_ job: Job, at peer: NodeName) async throws(SupervisorError) -> Bool {
    do throws(SupervisorError) {
      let summary = try await peers.ask(peer, "job \(job.id)") { try await $0.summary(job.id) }
      guard summary.status.isFinal || summary.status == .running else { return false }
      return try await peers.ask(peer, "job \(job.id)") { try await $0.hasStarted(job) }
    } catch .store(.notFound) {
      return false
    } catch .moving {
      return false
    }
  }

  private func dropCopy(of job: Job, at holder: NodeName) async {
    // It may have been started here meanwhile.
    do throws(JobStoreError) { try await store.dropCreated(job.id) } catch { return }
    context.logger.notice(
      "a duplicate of a job was started on another node, which keeps its result",
      metadata: ["job": "\(job.id)", "node": "\(holder)"])
  }
}
