import JSONRPC
import JobFiles
import SupervisorClient
import Terminal

// Uploads and downloads, with a progress line on a terminal.

extension NodeConnection {
  /// Uploads files for the job's `runner`, and sets its `inputs` and `stdin`.
  func upload(inputs: [String], stdin: String?, relativeTo base: String = ".", into job: inout JSONObject)
    async throws(CommandFailure)
  {
    if inputs.isEmpty, stdin == nil { return }
    let console = JobConsole()
    let (runner, progress) = (job["runner"]?.stringValue ?? "", Self.progress("uploading", on: console))
    defer { console.clearProgress() }
    do {
      if !inputs.isEmpty {
        job["inputs"] = .string(
          try await client.upload(inputs: inputs, relativeTo: base, runner: runner, progress: progress))
        if try await !client.keepsFileMetadata() {
          console.notice("warning: the inputs lose their times and links until every node runs 0.3.0 or later\n")
        }
      }
      if let stdin {
        job["stdin"] = .string(
          try await client.upload(stdin: stdin, relativeTo: base, runner: runner, progress: progress))
      }
    } catch {
      throw (error as? ClientError).map { failure($0, calling: "files.commit") } ?? .usage("\(error)")
    }
  }

  /// Saves a job's artifacts, and returns their paths below `directory`.
  /// - Parameter declared: the job's `artifacts`, if this command submitted it.
  /// - Parameter console: the one that printed the job's output, which the progress line must not overwrite.
  @discardableResult
  func downloadArtifacts(
    of id: String, declared: [String]?, to directory: String, inside name: String? = nil, force: Bool,
    console: JobConsole = JobConsole()
  ) async throws(CommandFailure) -> [String] {
    if declared?.isEmpty == true { return [] }
    defer { console.clearProgress() }
    do {
      return try await client.downloadArtifacts(
        of: id, declared: declared, to: directory, inside: name, overwrite: force,
        progress: Self.progress("downloading", on: console))
    } catch let error as ClientError {
      throw failure(error, calling: "job.artifacts")
    } catch {
      let target = name.map { directory == "." ? $0 : "\(directory)/\($0)" } ?? directory
      let command = "hero-supervisor job artifacts \(shellWord(id))"
      let overwrite =
        "to overwrite files, run `\(command)\(target == "." ? "" : " --output \(shellWord(target))") --force`"
      throw .failed(
        "cannot save the artifacts of job \(id)\(directory == "." ? "" : " in \(directory)"): \(error)",
        hints: ["to save them elsewhere, run `\(command) --output DIR`"] + (force ? [] : [overwrite]))
    }
  }

  private static func progress(_ verb: String, on console: JobConsole) -> FileProgress {
    { done, total in
      func megabytes(_ bytes: Int) -> String { "\(bytes / 1_000_000).\(bytes / 100_000 % 10)" }
      console.showProgress("\(verb): \(megabytes(done)) of \(megabytes(total)) MB (\(done * 100 / max(total, 1)) %)")
    }
  }
}
