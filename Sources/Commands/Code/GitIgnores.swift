import Glibc
import JobFiles
import NodeSettings
import Terminal

/// Asks Git which files it ignores, so that all its rules apply. It blocks.
enum GitIgnores {
  private struct Outcome {
    let status: Int32
    let output: [UInt8]
    let error: String
  }

  private static let listing = ["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"]
  private static var temporaryDirectory: String { processEnvironment()["TMPDIR"] ?? "/tmp" }

  /// See `CodeFilter.IgnoredPaths`.
  static func paths(in directory: String) throws(FileError) -> [String]? {
    var isTracked = access("\(directory)/.git", F_OK) == 0
    if !isTracked {
      guard let check = try run(["check-ignore", "-q", "."], in: directory) else { return nil }
      if check.status > 1, !check.error.contains("not a git repository") { throw failure(check, in: directory) }
      // A directory that is ignored as a whole, such as a build's output, follows only its own rules.
      isTracked = check.status == 1
    }
    guard let list = isTracked ? try run(listing, in: directory) : try listWithoutRepository(directory) else {
      return nil
    }
    guard list.status == 0 else { throw failure(list, in: directory) }
    return list.output.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
  }

  /// Lends the directory an empty repository.
  private static func listWithoutRepository(_ directory: String) throws(FileError) -> Outcome? {
    let empty = DataDirectory.absolute(
      "\(temporaryDirectory)/hero-git-\(String(UInt64.random(in: 0...(.max)), radix: 16))")
    let directories = [empty, "\(empty)/objects", "\(empty)/refs"]
    defer {
      unlink("\(empty)/HEAD")
      for path in directories.reversed() { rmdir(path) }
    }
    for path in directories where mkdir(path, 0o700) != 0 { throw .system("create", path) }
    try OpenFile("\(empty)/HEAD", flags: O_WRONLY | O_CREAT, mode: 0o600).append(
      Array("ref: refs/heads/main\n".utf8)[...])
    return try run(["--git-dir=\(empty)", "--work-tree=\(directory)"] + listing, in: directory)
  }

  private static func failure(_ outcome: Outcome, in directory: String) -> FileError {
    FileError("git cannot list the ignored files of \(directory): \(outcome.error.prefix { $0 != "\n" })")
  }

  /// Returns `nil` if Git is not installed.
  private static func run(_ arguments: [String], in directory: String) throws(FileError) -> Outcome? {
    let temporary = try OpenFile.directory(temporaryDirectory)
    let streams = [try temporary.makeTemporary(), try temporary.makeTemporary()]
    // A hook has these set for its own repository.
    var environment = processEnvironment().filter { !["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"].contains($0.key) }
    environment["LC_ALL"] = "C"
    let words = (["git", "-C", directory] + arguments).map { strdup($0) }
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
