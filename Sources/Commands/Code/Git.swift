import Glibc
import JobFiles
import NodeSettings
import Terminal

/// Asks Git about a directory, so that all its rules apply. It blocks.
struct Git {
  private struct Outcome {
    let status: Int32
    let output: [UInt8]
    let error: String

    var paths: [String] { output.split(separator: 0).map { String(decoding: $0, as: UTF8.self) } }
    var lines: [String] { String(decoding: output, as: UTF8.self).split(separator: "\n").map(String.init) }
  }

  private let directory: String
  /// The options that name a hook's repository, if Git would not find it from the directory.
  private var repository: [String] = []

  private static let ignoredFiles = ["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"]
  private static var temporaryDirectory: String { processEnvironment()["TMPDIR"] ?? "/tmp" }

  /// Returns `nil` if Git is not installed.
  init?(in path: String) throws(FileError) {
    directory = try OpenFile.directory(path).location()
    guard processEnvironment()["GIT_DIR"] != nil, access("\(directory)/.git", F_OK) != 0 else {
      guard try Self.spawn(["--version"]) != nil else { return nil }
      return
    }
    // The hook's variables are relative to its own directory.
    guard let hook = try Self.spawn(["rev-parse", "--absolute-git-dir", "--show-toplevel"], inHook: true) else {
      return nil
    }
    if hook.status == 0, hook.lines.count == 2, RelativePath.contains(hook.lines[1], directory) {
      repository = ["--git-dir=\(hook.lines[0])", "--work-tree=\(hook.lines[1])"]
    }
  }

  /// See `CodeFilter.Lister`.
  static func listing(of directory: String) throws(FileError) -> GitListing? {
    guard let git = try Git(in: directory) else { return nil }
    if try git.hasCommittedFiles() {
      // Each line is "MODE OBJECT STAGE\tPATH".
      let entries = try git.require(["ls-files", "-z", "--stage"]).paths
      func path(_ entry: String) -> String { String(decoding: entry.utf8.drop { $0 != 9 }.dropFirst(), as: UTF8.self) }
      return GitListing(
        .committed(tracked: entries.map(path)), ignored: try git.require(ignoredFiles).paths,
        submodules: entries.filter { $0.hasPrefix("160000") }.map(path))
    }
    if try git.isGoverned() {
      return GitListing(.uncommitted, ignored: try git.require(ignoredFiles).paths, submodules: [])
    }
    let modules = try git.run(["config", "-z", "--file", ".gitmodules", "--get-regexp", #"^submodule\..*\.path$"#])
    return GitListing(
      .outside, ignored: try git.ignoredWithoutRepository(),
      submodules: modules.paths.map { String($0.drop { $0 != "\n" }.dropFirst()) })
  }

  /// The commit that a directory was checked out from, with "+dirty" if its tracked files differ; `nil` if it has none.
  static func commit(of directory: String) -> String? {
    guard let git = try? Git(in: directory), (try? git.hasCommittedFiles()) == true,
      let id = try? git.require(["rev-parse", "HEAD"]).lines.first,
      let changes = try? git.require([
        "--no-optional-locks", "status", "--porcelain", "--untracked-files=no", "--", ".",
      ])
    else { return nil }
    return id + (changes.output.isEmpty ? "" : "+dirty")
  }

  /// Whether Git keeps a file out of its repository: it is untracked in a checkout, or ignored before the first commit.
  /// A link counts as the file that it leads to.
  static func isUntracked(_ path: String) throws(FileError) -> Bool {
    let real = try OpenFile(path, flags: O_RDONLY | O_NONBLOCK).location()
    func git(around file: String) throws(FileError) -> Git? {
      let found = try Git(in: RelativePath.components(file).dropLast().joined(separator: "/") + "/")
      return try found?.isInRepository() == true ? found : nil
    }
    // A pipe has no directory.
    guard real.hasPrefix("/"), let own = try git(around: real) else { return try git(around: path) != nil }
    let name = RelativePath.components(real).last ?? ""
    if try own.run(["rev-parse", "--verify", "-q", "HEAD"]).status != 0 {
      return try own.run(["check-ignore", "-q", "./\(name)"]).status == 0
    }
    return try own.require(["--literal-pathspecs", "ls-files", "-z", "--", name]).output.isEmpty
  }

  private func isInRepository() throws(FileError) -> Bool {
    let outcome = try run(["rev-parse", "--is-inside-work-tree"])
    if outcome.status != 0, !outcome.error.contains("not a git repository") { throw failure(outcome) }
    return outcome.lines == ["true"]
  }

  private func hasCommittedFiles() throws(FileError) -> Bool {
    guard try isInRepository() else { return false }
    return try !run(["ls-tree", "--name-only", "HEAD"]).output.isEmpty
  }

  /// Whether a repository's rules apply. A directory that is ignored as a whole, such as a build's output, follows only
  /// its own.
  private func isGoverned() throws(FileError) -> Bool {
    guard try isInRepository() else { return false }
    if try require(["rev-parse", "--show-prefix"]).lines.isEmpty { return true }
    // Asked about ".", Git takes a blank line with a carriage return for a match.
    let check = try run(["-C", "..", "check-ignore", "-q", "./\(RelativePath.components(directory).last ?? "")"])
    if check.status > 1 { throw failure(check) }
    return check.status == 1
  }

  /// Lends the directory an empty repository.
  private func ignoredWithoutRepository() throws(FileError) -> [String] {
    let empty = DataDirectory.absolute(
      "\(Self.temporaryDirectory)/hero-git-\(String(UInt64.random(in: 0...(.max)), radix: 16))")
    let directories = [empty, "\(empty)/objects", "\(empty)/refs"]
    defer {
      unlink("\(empty)/HEAD")
      for path in directories.reversed() { rmdir(path) }
    }
    for path in directories where mkdir(path, 0o700) != 0 { throw .system("create", path) }
    try OpenFile("\(empty)/HEAD", flags: O_WRONLY | O_CREAT, mode: 0o600).append(
      Array("ref: refs/heads/main\n".utf8)[...])
    var lent = self
    lent.repository = ["--git-dir=\(empty)", "--work-tree=\(directory)"]
    return try lent.require(Self.ignoredFiles).paths
  }

  private func failure(_ outcome: Outcome) -> FileError {
    FileError(
      "git cannot list the files of \(directory): \(outcome.error.split(separator: "\n").joined(separator: "\n"))")
  }

  private func require(_ arguments: [String]) throws(FileError) -> Outcome {
    let outcome = try run(arguments)
    guard outcome.status == 0 else { throw failure(outcome) }
    return outcome
  }

  private func run(_ arguments: [String]) throws(FileError) -> Outcome {
    guard let outcome = try Self.spawn(["-C", directory] + repository + arguments) else { throw .system("run", "git") }
    return outcome
  }

  /// Returns `nil` if Git is not installed.
  /// - Parameter inHook: keeps the variables that a hook has for its own repository.
  private static func spawn(_ arguments: [String], inHook: Bool = false) throws(FileError) -> Outcome? {
    let temporary = try OpenFile.directory(temporaryDirectory)
    let streams = [try temporary.makeTemporary(), try temporary.makeTemporary()]
    var environment = processEnvironment().filter {
      inHook || !["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"].contains($0.key)
    }
    environment["LC_ALL"] = "C"
    let words = (["git"] + arguments).map { strdup($0) }
    let variables = environment.map { strdup("\($0.key)=\($0.value)") }
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer {
      posix_spawn_file_actions_destroy(&actions)
      for text in words + variables { free(text) }
    }
    posix_spawn_file_actions_adddup2(&actions, streams[0].descriptor, STDOUT_FILENO)
    posix_spawn_file_actions_adddup2(&actions, streams[1].descriptor, STDERR_FILENO)
    var (pid, status): (pid_t, Int32) = (0, 0)
    errno = posix_spawnp(&pid, "git", &actions, nil, words + [nil], variables + [nil])
    if errno == ENOENT { return nil }
    guard errno == 0 else { throw .system("run", "git") }
    while waitpid(pid, &status, 0) < 0 { guard errno == EINTR else { throw .system("wait for", "git") } }
    let texts = try streams.map { stream throws(FileError) in
      try stream.read(lseek(stream.descriptor, 0, SEEK_END), at: 0)
    }
    return Outcome(
      status: status & 0x7F == 0 ? status >> 8 : 128, output: texts[0], error: String(decoding: texts[1], as: UTF8.self)
    )
  }
}
