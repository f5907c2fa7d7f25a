import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor job wait`: waits until all given jobs have ended.
struct JobWaitCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "wait", abstract: "Wait until jobs have ended, and print their statuses.",
    discussion: """
      Prints each job with its state as it ends. A job that waits for another
      attempt has not ended.

      EXAMPLES
        hero-supervisor job wait build-1 build-2 && ./publish.sh

      EXIT STATUS
        0 all jobs completed
        1 at least one job failed or timed out, or jobs of an array are missing
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job ids, or the context of an array or pipeline.", completion: .jobID) var ids: [String] = []
  @Option(help: "Wait for the present jobs of this context.") var context: String?
  @Option(help: .hidden) private var contextID: String?
  @OptionGroup var arrays: ArrayFlags

  /// The maximum number of concurrent calls.
  private static let maxConcurrent = 32

  mutating func validate() throws {
    context = contextID.take() ?? context
    if ids.isEmpty == (context == nil) { throw ValidationError("pass either job ids or --context") }
  }

  func run() async throws {
    let node = try NodeConnection.open(client)
    if let context { return try await wait(for: context, node) }
    // `job.result` would wait for a member that is down, in case it has a job of this name.
    do throws(CommandFailure) {
      if ids.count == 1 { _ = try await node.status(ofJob: ids[0]) }
    } catch {
      if await node.isGroup(ids, after: error) { return try await wait(for: ids[0], node) }
      guard error.isTransient else { throw error }
    }
    var allCompleted = true
    try await withThrowingTaskGroup(of: (id: String, status: String).self) { group in
      var rest = ids[...]
      func startNextWait() {
        guard let id = rest.popFirst() else { return }
        group.addTask {
          let status = try await node.expectingJob(id, hint: "pass it alone") {
            try await Self.finalStatus(of: id, node)
          }
          return (id, status)
        }
      }
      for _ in 0..<Self.maxConcurrent { startNextWait() }
      while let (id, status) = try await group.next() {
        startNextWait()
        if status != "completed" { allCompleted = false }
        print(id, status)
      }
    }
    if !allCompleted { throw ExitCode(ExitStatus.failed.rawValue) }
  }

  private func print(_ id: String, _ status: String) {
    let line: JSON = ["id": .string(id), "status": .string(status)]
    StandardStreams.out(client.json ? line.text + "\n" : "\(id)  \(status)\n")
  }

  private func wait(for context: String, _ node: NodeConnection) async throws {
    let (found, shortfall) = try await arrays.check(on: node).jobs(in: context)
    found.missing.warn(one: "its jobs were skipped", several: "their jobs were skipped")
    guard !found.jobs.isEmpty else {
      throw CommandFailure(message: "no job has the context \(quoted(context))", status: .refused)
    }
    let ids = found.jobs.reversed().map { $0[cell: "id"] }
    var watch = ContextWatch(ids, context: context, on: node)
    try await shortfall.check {
      while let ends = try await watch.next() {
        for end in ends where !end.isUnused { print(ids[end.index], end.status) }
      }
      let lacksNodes = !found.missing.isEmpty && !arrays.allowPartial
      if watch.failedCount > 0 || lacksNodes { throw ExitCode(ExitStatus.failed.rawValue) }
    }
  }

  /// Waits for a job to end and returns its final state.
  private static func finalStatus(of id: String, _ node: NodeConnection) async throws(CommandFailure) -> String {
    do throws(CommandFailure) {
      if try await node.call("job.result", ["job_id": .string(id)])["success"] != nil { return "completed" }
    } catch {
      // A result that is partial, or too big for one response, still means that the job has ended.
      guard error.code == ErrorCode.responseTooBig else { throw error }
    }
    return try await node.status(ofJob: id) ?? "failed"
  }
}
