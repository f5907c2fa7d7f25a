import Wire

/// A client's request to stop a running job, across a restart in place.
package struct KeptStop {
  let job: JobID
  let attempt: Int
  let reason: String
  /// An `EndCause`.
  let cause: String
  let key: String?
}

extension KeptStop: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: job, attempt, reason, cause, key) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (job, attempt, reason, cause, key) = try reader.values()
  }
}

// The owner's side of a restart in place. Leased attempts are resumed from the store, as after any restart.
extension Runner {
  /// A job that is being started or whose end is being stored, which a restart would lose.
  package func unsettledJob() async -> JobID? {
    for (id, attempt) in running {
      guard case .running = attempt.phase, attempt.stop == nil || attempt.mustFail else { return id }
      if let local = attempt.local, await !execution.work.execution.canKeep(local) { return id }
    }
    return nil
  }

  package var runningExecutors: [ExecutorName] { running.values.compactMap { $0.local?.executor } }

  package func keep() -> (attempts: [KeptAttempt], stops: [KeptStop]) {
    var (attempts, stops): ([KeptAttempt], [KeptStop]) = ([], [])
    for (id, attempt) in running {
      guard case .running(let record) = attempt.phase else { continue }
      if let kept = attempt.local?.keep(in: attempt.slot) { attempts.append(kept) }
      attempt.lease?.assumeIsolated { $0.finishCopy() }
      guard case .requested(let reason, let cause, let key)? = attempt.stop else { continue }
      stops.append(KeptStop(job: id, attempt: record.attempt, reason: reason, cause: cause.rawValue, key: key))
    }
    return (attempts, stops)
  }

  /// Holds a job whose process a restart in place has kept.
  package func resume(_ ticket: Backlog.Ticket, _ record: JobRecord, _ attempt: Attempt, in slot: Slot?) async {
    hold(ticket, attempt, in: slot)
    running[ticket.id]?.phase = .running(record)
    await queue.resume(ticket, on: name)
    await repeatKeptStop(of: record)
  }

  func repeatKeptStop(of record: JobRecord) async {
    guard let stop = await held.takeKeptStop(of: record.job.id), stop.attempt == record.attempt else { return }
    _ = await ClusterSystem.$origin.withValue(stop.key) {
      await self.end(stop.job, reason: stop.reason, cause: EndCause(rawValue: stop.cause) ?? .stopped)
    }
  }
}
