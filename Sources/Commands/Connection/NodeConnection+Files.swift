import JSONRPC
import JobFiles
import SupervisorClient
import Terminal

// Uploads and downloads, with a progress line on a terminal.

extension NodeConnection {
  /// Uploads files for the job's `runner`, and sets its `inputs` and `stdin`.
  func upload(
    inputs: [String], excluding excluded: [String] = [], stdin: String?, relativeTo base: String = ".",
    into job: inout JSONObject
  )
    async throws(CommandFailure)
  {
    if inputs.isEmpty, stdin == nil { return }
    let console = JobConsole()
    let (runner, progress) = (job["runner"]?.stringValue ?? "", Self.progress("uploading", on: console))
    defer { console.clearProgress() }
    do {
      if !inputs.isEmpty {
        job["inputs"] = .string(
          try await client.upload(
            inputs: inputs, excluding: excluded, relativeTo: base, runner: runner, progress: progress))
      }
      if let stdin {
        job["stdin"] = .string(
          try await client.upload(stdin: stdin, relativeTo: base, runner: runner, progress: progress))
      }
    } catch {
      throw (error as? ClientError).map { failure($0, calling: "files.commit") } ?? .usage("\(error)")
    }
  }

  /// Uploads each path together with `--input`, and returns each job's `inputs`.
  func upload(each paths: [String], beside files: InputFlags, runner: String) async throws(CommandFailure) -> [String] {
    if paths.isEmpty { return [] }
    let console = JobConsole()
    defer { console.clearProgress() }
    do {
      return try await client.upload(each: paths, beside: files.input, excluding: files.exclude, runner: runner) {
        console.showProgress("uploading: \($0) of \($1) files")
      }
    } catch {
      throw (error as? ClientError).map { failure($0, calling: "files.commit") } ?? .usage("\(error)")
    }
  }

  func artifacts(of id: String) async throws(CommandFailure) -> FileTree {
    do { return try FileTree(json: await FileCalls(client, about: "job_id", id).call("job.artifacts")) } catch {
      throw (error as? ClientError).map { failure($0, calling: "job.artifacts") } ?? .failed("job \(id): \(error)")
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

  static func progress(_ verb: String, on console: JobConsole) -> FileProgress {
    { done, total in
      func megabytes(_ bytes: Int) -> String { "\(bytes / 1_000_000).\(bytes / 100_000 % 10)" }
      console.showProgress("\(verb): \(megabytes(done)) of \(megabytes(total)) MB (\(done * 100 / max(total, 1)) %)")
    }
  }
}
