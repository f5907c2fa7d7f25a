import Cluster
import JobFiles

// The peer calls about inputs and artifacts.

extension Calls {
  static let putChunks = Call<([WireBytes], RunnerName), Void>("files.put")
  /// Stores a set, or else returns the chunks that are missing.
  static let commitFiles = Call<FileSet, [String]>("files.commit")
  static let attachFiles = Call<(String, JobID, Int), Void>("files.attach")
  /// Like `fileSet`, but copies the set from a peer if necessary, and keeps it for a job that is about to use it.
  static let gatherFiles = Call<(String, RunnerName), FileSet?>("files.gather")
  /// Returns one chunk of a task's result. Unlike `result`, it never waits.
  static let returnValue = Call<(JobID, JobScope, Int, Int), WireBytes>("files.result")
}

extension LocalJobs {
  /// Records the artifacts that an attempt has uploaded.
  private func attach(artifacts id: String, to job: JobID, attempt: Int) async throws(SupervisorError) {
    try await files.attach(artifacts: id, to: job, attempt: attempt)
    // The job may have been offered to its next owner without them.
    if case .embedded = core.store.kind, core.lifecycle.phase == .stopping, await !local.held.contains(job) {
      throw .awaitingOwner(job)
    }
  }

  package nonisolated func serveFiles(in calls: inout CallTable) {
    let jobs = self
    calls.serve(Calls.putChunks) { chunks, runner in
      try await jobs.files.using { try await $0.put(chunks.map(\.bytes), for: runner) }
    }
    calls.serve(Calls.commitFiles) { set in try await jobs.files.using { try await $0.commit(set) } }
    calls.serve(Calls.attachFiles) { id, job, attempt in try await jobs.attach(artifacts: id, to: job, attempt: attempt)
    }
    calls.serve(Calls.fileSet) { id in try await jobs.files.using { try await $0.fileSet(id) } }
    calls.serve(Calls.gatherFiles) { id, runner in
      try await jobs.files.gatheredSet(id, of: runner)
    }
    calls.serve(Calls.chunks) { names, id in try await jobs.files.chunks(names, ofSet: id) }
    calls.serve(Calls.fileState) { id, scope in
      // With a store for each node, only the read reveals that a job has lost its id to a duplicate.
      let running = jobs.core.store.asShared == nil ? nil : await jobs.files.runningRecord(id)
      let record = if let running { running } else { try await jobs.record(id) }
      try scope.check(record.job)
      return try await jobs.files.state(of: record)
    }
    calls.serve(Calls.returnValue) { id, scope, attempt, offset in
      let record = try await jobs.record(id)
      try scope.check(record.job)
      guard record.attempt == attempt, let value = record.returnValue, offset >= 0 else {
        throw SupervisorError.files("job \"\(id)\" has no result of attempt \(attempt)")
      }
      return WireBytes(Array(value.dropFirst(offset).prefix(Chunk.bytes)))
    }
  }
}
