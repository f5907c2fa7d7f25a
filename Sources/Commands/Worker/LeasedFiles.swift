import JSONRPC
import JobFiles
import Supervisor
import SupervisorClient

/// The files of a job that a remote worker has leased.
struct LeasedFiles: AttemptFiles {
  private let calls: FileCalls

  init(_ lease: WorkLease, client: SupervisorClient) { calls = FileCalls(client, about: "lease", lease.text) }

  func inputs() async throws -> [InputGroup] {
    try await calls.call("work.inputs").elements.map { try InputGroup(json: $0) }
  }

  func chunks(_ names: [String], from source: String) async throws -> [[UInt8]] {
    try await calls.chunks(["source": .string(source), "chunks": JSON(strings: names)])
  }

  func limits() async throws -> FileLimits { try await calls.client.fileLimits() }
  func commit(_ tree: FileTree) async throws -> FileCommit { try await calls.commit(tree) }
  func put(_ chunks: [[UInt8]]) async throws { try await calls.put(chunks) }
  func isTransient(_ error: any Error) -> Bool { (error as? ClientError)?.isTransient ?? false }
}
