import CDirectories
import Glibc
import JobFiles

/// Copies a layer beneath the files of a tree, and replaces the layer's name with the tree's, since installers embed
/// their paths. The names are equally long, so binary files stay valid. It blocks.
final class LayerCopy {
  private let old, new: [UInt8]
  private let account: ProcessExecutor.Account?
  private var buffer = [UInt8](repeating: 0, count: 1 << 20)

  private var builder: uid_t { account?.uid ?? geteuid() }

  init(of layer: String, into tree: String, builtBy account: ProcessExecutor.Account?) {
    (old, new, self.account) = (Array(layer.utf8), Array(tree.utf8), account)
  }

  /// Leaves what exists in the target. It copies only the builder's files, since a hard link could expose others.
  func copy(_ source: OpenFile, into target: OpenFile, depth: Int = 0) throws(FileError) {
    defer { withExtendedLifetime(target) {} }
    try TreeWalk.entries(of: source, depth: depth) { (name, status) throws(FileError) in
      guard status.st_uid == builder else { return }
      if status.isDirectory {
        try copyDirectory(name, source, target, depth: depth)
      } else if status.isRegular {
        try copyFile(name, status, source, target)
      } else if status.st_mode & S_IFMT == S_IFLNK {
        try copyLink(name, source, target)
      }
    }
  }

  private func copyDirectory(_ name: TreeWalk.Name, _ source: OpenFile, _ target: OpenFile, depth: Int)
    throws(FileError)
  {
    guard mkdirat(target.descriptor, name, 0o755) == 0 || errno == EEXIST else { throw failure(name) }
    let child = openat(target.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    // The code has a file or a link of this name.
    if child < 0, errno == ENOTDIR || errno == ELOOP { return }
    guard child >= 0 else { throw failure(name) }
    let directory = OpenFile(adopting: child, label: "a directory of the code")
    try assignOwner(name, in: target)
    try copy(TreeWalk.open(name, in: source), into: directory, depth: depth + 1)
  }

  private func copyFile(_ name: TreeWalk.Name, _ status: stat, _ source: OpenFile, _ target: OpenFile) throws(FileError)
  {
    let created = openat(target.descriptor, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, status.st_mode & 0o777)
    if created < 0, errno == EEXIST { return }
    guard created >= 0 else { throw failure(name) }
    let (output, input) = (OpenFile(adopting: created, label: "the code"), try TreeWalk.open(name, in: source))
    defer { withExtendedLifetime((input, output)) {} }
    var (held, rest) = (0, status.st_size)
    while rest > 0 {
      let count = buffer.withUnsafeMutableBytes { read(input.descriptor, $0.baseAddress! + held, $0.count - held) }
      guard count >= 0 else { throw failure(name) }
      rest = count == 0 ? 0 : rest - count
      let filled = held + count
      rename(within: filled)
      // A name may lie across two reads.
      held = rest > 0 ? min(filled, old.count - 1) : 0
      try output.append(buffer[..<(filled - held)])
      buffer.withUnsafeMutableBytes { _ = memmove($0.baseAddress!, $0.baseAddress! + filled - held, held) }
    }
    if TreeWalk.keepsTime(name), futimens(created, [status.st_atim, status.st_mtim]) != 0 { throw failure(name) }
    try assignOwner(name, in: target)
  }

  private func copyLink(_ name: TreeWalk.Name, _ source: OpenFile, _ target: OpenFile) throws(FileError) {
    let count = buffer.withUnsafeMutableBytes {
      readlinkat(source.descriptor, name, $0.baseAddress!.assumingMemoryBound(to: CChar.self), Int(PATH_MAX))
    }
    guard count > 0 else { throw failure(name) }
    rename(within: count)
    let text = buffer[..<count].map { CChar(truncatingIfNeeded: $0) } + [0]
    guard symlinkat(text, target.descriptor, name) == 0 || errno == EEXIST else { throw failure(name) }
    try assignOwner(name, in: target)
  }

  private func rename(within count: Int) {
    buffer.withUnsafeMutableBytes { bytes in
      let end = bytes.baseAddress! + count
      var start = bytes.baseAddress!
      while let found = hero_find_bytes(start, end - start, old, old.count) {
        found.copyMemory(from: new, byteCount: new.count)
        start = found + new.count
      }
    }
  }

  private func assignOwner(_ name: TreeWalk.Name, in directory: OpenFile) throws(FileError) {
    guard let account else { return }
    guard fchownat(directory.descriptor, name, account.uid, account.gid, AT_SYMLINK_NOFOLLOW) == 0 else {
      throw failure(name)
    }
  }

  private func failure(_ name: TreeWalk.Name) -> FileError { .system("copy", String(cString: name)) }
}
