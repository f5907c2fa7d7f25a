/// The table of which methods are idempotent, and so safe to retry.
///
/// After a lost connection the outcome of a call is unknown, and a node that is unavailable or cannot reach the owner
/// may have executed part of it. The client retries at the next endpoint only if that is harmless; otherwise the caller
/// decides.
enum SafeCalls {
  /// Whether the method may be retried when the outcome of the first attempt is unknown.
  static func isIdempotent(_ method: String) -> Bool { methods[method]?.isSafe ?? false }

  /// Whether the table lists the method, as it must for every method of `openrpc.json`.
  static func knows(_ method: String) -> Bool { methods[method] != nil }

  /// Whether the response may take as long as a job, so that no idle timeout applies. True for unknown methods.
  static func waits(_ method: String) -> Bool { methods[method].map { _ in waiting.contains(method) } ?? true }

  private enum RetrySafety {
    /// It changes nothing.
    case reads
    /// It changes something, but repeating it does no harm, for example because the call names what it creates.
    case idempotent
    /// A retry could do harm, or could fail although the first attempt succeeded.
    case notIdempotent

    var isSafe: Bool { self != .notIdempotent }
  }

  private static let methods: [String: RetrySafety] = [
    "list_runners": .reads, "get_runner_status": .reads, "get_all_runner_status": .reads, "get_all_status": .reads,
    "jobs.list": .reads, "jobs.query": .reads, "job.status": .reads, "job.logs": .reads, "get_runner_logs": .reads,
    "job.get": .reads, "job.history": .reads, "events.list": .reads,
    "job.result": .reads,  // The wait can continue at any node.
    "cluster.members": .reads, "cluster.status": .reads, "cluster.slots": .reads, "cluster.problems": .reads,
    "node.history": .reads,
    "node.status": .reads, "jobs.overview": .reads, "jobs.count": .reads, "worker.list": .reads,
    "webhook.list": .reads, "key.list": .reads,
    "key.current": .reads, "rpc.discover": .reads, "runner.get": .reads,
    "schedule.get": .reads, "schedule.list": .reads,
    "node.features": .reads, "job.artifacts": .reads, "files.get": .reads, "work.inputs": .reads,
    "files.put": .idempotent, "files.commit": .idempotent,  // Files are named by their contents.

    "jobs.create": .idempotent,  // Creating an identical job again returns its id.
    // A queued or running job is unaffected, and a finished one is rejected, never run again.
    "job.start": .idempotent,
    "jobs.submit": .idempotent, "jobs.start": .idempotent,
    // Without an id, a repeat would start another run.
    "template.run": .notIdempotent, "template.runs": .reads,
    "config.apply": .idempotent,
    "register_runner": .idempotent,  // Repeating it with the same name and queue changes nothing.

    // After a failover, the runner's new owner may not know that the job is already running and would run it again. So
    // `JobWait` looks the job up by id instead of repeating the call.
    "job.run": .notIdempotent,
    // Refused the second time, since the job has ended.
    "job.stop": .notIdempotent,
    // A repeat would start a third attempt if the second has already ended.
    "job.retry": .notIdempotent,
    // Other jobs may match the filter by then.
    "jobs.stop": .notIdempotent, "jobs.retry": .notIdempotent, "jobs.delete": .notIdempotent,
    // A retry could delete another job that has reused the id.
    "job.delete": .notIdempotent,
    // A retry could remove another runner that has reused the name.
    "remove_runner": .notIdempotent,
    // The second time could undo what someone else did meanwhile; a stop may have waited for hours.
    "start_runner": .notIdempotent, "stop_runner": .notIdempotent, "start_all": .notIdempotent,
    "stop_all": .notIdempotent,
    "node.drain": .notIdempotent, "runner.move": .notIdempotent, "runner.update": .notIdempotent,
    "runner.pause": .notIdempotent, "runner.resume": .notIdempotent,
    "schedule.update": .notIdempotent, "schedule.pause": .notIdempotent, "schedule.resume": .notIdempotent,
    "schedule.delete": .notIdempotent,
    // A repeated create is rejected; a repeated trigger creates another job.
    "schedule.create": .notIdempotent, "schedule.trigger": .notIdempotent,
    // Refused the second time, since the node is forgotten.
    "cluster.forget": .notIdempotent,
    // It continues with whatever is left.
    "node.decommission": .idempotent,
    // A second plan could conflict with moves that are still in flight.
    "cluster.rebalance": .notIdempotent,
    // Ending or renewing a lease twice is harmless. If a fetch response is lost, its jobs come back when their leases
    // expire.
    "work.fetch": .idempotent, "work.renew": .idempotent, "work.finish": .idempotent,
    "work.release": .idempotent,
    // A worker numbers the pieces of a job's output, so the node detects a piece that is sent twice.
    "work.output": .idempotent,
    // A retry is rejected because the key exists by then, and only the lost first response held the key's secret.
    "key.create": .notIdempotent,
    "secret.set": .idempotent, "secret.delete": .notIdempotent, "secret.list": .reads,
    "webhook.create": .notIdempotent, "webhook.update": .notIdempotent, "webhook.delete": .notIdempotent,
    "webhook.test": .notIdempotent,
    "service.get": .reads, "service.list": .reads, "service.logs": .reads, "service.create": .idempotent,
    "service.update": .notIdempotent, "service.scale": .notIdempotent, "service.restart": .notIdempotent,
    "service.stop": .notIdempotent, "service.start": .notIdempotent, "service.delete": .notIdempotent,
    "template.get": .reads, "template.list": .reads, "template.set": .idempotent, "template.delete": .notIdempotent,
    "token.create": .notIdempotent, "token.list": .reads, "token.revoke": .idempotent,
    "cluster.join": .idempotent,  // The same `claim` gets its name again.
    // Subscriptions need a WebSocket. Over plain HTTP requests, which this client sends, a node refuses them.
    "events.subscribe": .notIdempotent, "events.unsubscribe": .notIdempotent, "job.subscribe": .notIdempotent,
    "job.unsubscribe": .notIdempotent,
    "cluster.subscribe": .notIdempotent, "cluster.unsubscribe": .notIdempotent,
    // Another key may have reused the name.
    "key.revoke": .notIdempotent,
    // It applies only to the node that receives it, so a retry at the next endpoint would act on the wrong node.
    "store.confirm_clock": .notIdempotent,
    // The cursor names the node that assembles the export, which can repeat its latest chunk.
    "store.export": .reads,
    // Another import may have paused the store again.
    "store.resume": .notIdempotent,
  ]

  /// The methods that wait for jobs to end, or for other nodes.
  private static let waiting: Set<String> = [
    "job.run", "job.result", "store.export", "job.stop", "jobs.stop", "stop_runner", "stop_all", "remove_runner",
    "node.drain",
    "runner.move", "cluster.rebalance", "node.decommission", "webhook.test", "service.stop", "service.delete",
  ]
}
