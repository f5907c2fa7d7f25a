import ExactText
import JSONRPC
import JobFiles
import Supervisor
import SupervisorClient
import Terminal

/// The hashed files of the runners in one `apply`. Their ids need no node, so an unchanged tree is never uploaded.
struct CodeUploads {
  private var trees: [ExactText: (files: FileScan, id: String)] = [:]

  /// Reads the code, and gives `definitions` its ids.
  /// - Parameter credentials: the files with which this program connects.
  init(for definitions: inout AppliedFiles, credentials: [String], at node: NodeConnection) async throws {
    if definitions.codeSources.isEmpty { return }
    let limits: FileLimits
    do throws(ClientError) { limits = try await node.client.fileLimits() } catch {
      throw node.failure(error, calling: "node.features")
    }
    for source in definitions.codeSources {
      guard
        let found = source.scan(
          limits: limits, ownFiles: definitions.paths + credentials, secretFiles: definitions.secretFiles)
      else { continue }
      var files = found.files
      do { try await files.nameChunks() } catch { throw CommandFailure.usage("runner \(source.runner): \(error)") }
      let id = FileSet(files.namedTree, of: RunnerName(trusted: source.runner)).id
      trees[ExactText(source.runner)] = (files, id)
      definitions.setCode(id, links: found.links, of: source.runner)
    }
    try definitions.requireValid()
  }

  /// Prints the files of the runners whose code these changes replace.
  func list(changedBy changes: [JSON]) {
    for change in changes
    where change["kind"] == "runner" && change["before"]?["code"]?["id"] != change["after"]?["code"]?["id"] {
      guard let files = trees[ExactText(change[cell: "name"])]?.files.namedTree.files else { continue }
      let lines = files.map(\.path).sorted { $0.precedesExactly($1) }.map { "  \($0)\n" }.joined()
      StandardStreams.out("code of runner \(change[cell: "name"]): \(Self.size(of: files))\n\(lines)")
    }
  }

  /// Sends the chunks that the cluster lacks.
  func upload(for runner: String, to node: NodeConnection) async throws(CommandFailure) {
    guard let (files, id) = trees[ExactText(runner)] else {
      throw .failed("this cluster does not have the files of runner \(runner); replace code.id with code.from")
    }
    StandardStreams.error("\(runner): uploading the changes among \(Self.size(of: files.namedTree.files))\n")
    let console = JobConsole()
    defer { console.clearProgress() }
    let stored: String
    do {
      stored = try await files.upload(
        to: FileCalls(node.client, about: "runner", runner), progress: NodeConnection.progress("uploading", on: console)
      )
    } catch {
      throw (error as? ClientError).map { node.failure($0, calling: "files.commit") } ?? .failed("\(error)")
    }
    guard stored == id else { throw .failed("the node has stored the code of runner \(runner) under another id") }
  }

  private static func size(of files: [FileEntry]) -> String {
    "\(counted(files.count, "file")), \(sizeText(files.totalBytes))"
  }
}
