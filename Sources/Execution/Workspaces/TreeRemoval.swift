import CDirectories
import Glibc

/// Recursively removes an entry of the work directory, safely even while hostile processes rename and replace files.
///
/// Every system call gets a single name, relative to an open directory, and does not follow a link: a directory is
/// opened with `O_NOFOLLOW`, and unlinkat(2) and renameat(2) never follow one. If a hostile process replaces an entry
/// with a link, the link is therefore removed, and never its target (compare CVE-2022-21658).
///
/// The walk does not recurse. It first renames each non-empty subdirectory into the tree's root, which flattens any
/// tree to two levels and needs only four descriptors. It never follows `..`, which leads elsewhere once a directory
/// has been moved. If new entries appear, another round starts from the root, until the tree is gone, a round changes
/// nothing or the deadline passes.
struct TreeRemoval: ~Copyable {
  /// How one attempt ended.
  struct Outcome: Sendable {
    /// The entry no longer exists.
    var isGone = false
    /// The entry did not exist to begin with; it may have been renamed.
    var wasMissing = false
    /// The deadline passed before the tree was gone; another attempt can remove the rest.
    var isOutOfTime = false
    /// The first entry that could not be removed, and the number of such entries.
    var refused: (path: String, code: Int32)?
    var refusals = 0
  }

  /// The limit on rounds with neither progress nor errors, which happen when names change while they are read.
  private static var maximumIdleRounds: Int { 100 }

  private let work: WorkDirectory
  private let name: FileName
  private let deadline: ContinuousClock.Instant
  private let entries = EntryBuffer()
  /// The descriptor of the tree's top directory; -1 until it is opened.
  private var root: Int32 = -1
  /// Directories in the root that are not empty.
  private var pending: [FileName] = []
  /// The number of entries removed or moved so far, which shows whether a round made progress.
  private var changes = 0
  private var outcome = Outcome()

  private init(_ name: FileName, in work: WorkDirectory, until deadline: ContinuousClock.Instant) {
    self.name = name
    self.work = work
    self.deadline = deadline
  }

  deinit { if root >= 0 { close(root) } }

  /// Removes an entry. Blocking; takes one system call for an empty directory, or for a file if `isFile` is set.
  /// - Parameter deadline: when to stop for now.
  static func run(
    _ name: FileName, in work: WorkDirectory, isFile: Bool = false, until deadline: ContinuousClock.Instant
  ) -> Outcome {
    let code = Self.remove(name.bytes, in: work.descriptor, isDirectory: !isFile)
    if code == 0 || code == ENOENT { return Outcome(isGone: true, wasMissing: code != 0) }
    var removal = TreeRemoval(name, in: work, until: deadline)
    removal.run(code)
    return removal.outcome
  }

  /// - Parameter code: the `errno` value of the first attempt to remove the entry.
  private mutating func run(_ code: Int32) {
    var code = code
    var idle = 0
    while code == ENOTEMPTY || code == EEXIST {
      let before = changes
      outcome.refused = nil
      outcome.refusals = 0
      guard emptyRoot() else { return }
      code = Self.remove(name.bytes, in: work.descriptor, isDirectory: true)
      guard code == ENOTEMPTY || code == EEXIST, changes == before else { continue }
      if outcome.refusals > 0 { return }
      idle += 1
      if idle == Self.maximumIdleRounds { break }
    }
    if code == 0 || code == ENOENT { outcome.isGone = true } else { recordFailure(code, []) }
  }

  /// Runs one round: tries to remove everything below the root.
  /// - Returns: `false` if the deadline passed or opening the root failed with a recorded error.
  private mutating func emptyRoot() -> Bool {
    if root >= 0 {
      lseek(root, 0, SEEK_SET)
    } else {
      root = open(name.bytes, in: work.descriptor, [])
      if root < 0 { return outcome.refusals == 0 }
    }
    empty(root, [])
    while !outcome.isOutOfTime, let directory = pending.popLast() {
      let refusals = outcome.refusals
      let descriptor = open(directory.bytes, in: root, [directory])
      if descriptor >= 0 {
        empty(descriptor, [directory])
        close(descriptor)
      }
      switch Self.remove(directory.bytes, in: root, isDirectory: true) {
      case 0: changes += 1
      // A child could not be removed, or the directory was refilled or moved. The next round handles it.
      case ENOENT, ENOTEMPTY, EEXIST: break
      case let code where outcome.refusals == refusals: recordFailure(code, [directory])
      default: break
      }
    }
    return !outcome.isOutOfTime
  }

  /// Removes the entries of an open directory, and adds non-empty subdirectories to `pending`.
  private mutating func empty(_ directory: Int32, _ relativePath: [FileName]) {
    while entries.read(directory) {
      while let entry = entries.next() {
        // Stopping here is safe although `pending` is lost: the next attempt starts at the root and finds all the rest.
        outcome.isOutOfTime = ContinuousClock.now >= deadline
        if outcome.isOutOfTime { return }
        var code = Self.remove(entry.name, in: directory, isDirectory: entry.isDirectory)
        if code == ENOTEMPTY || code == EEXIST {
          if directory == root {
            pending.append(FileName(copying: entry.name))
            continue
          }
          code = moveToRoot(entry.name, from: directory)
        }
        switch code {
        case 0: changes += 1
        case ENOENT: break
        default: recordFailure(code, relativePath + [FileName(copying: entry.name)])
        }
      }
    }
    if errno != 0 { recordFailure(errno, relativePath) }
  }

  /// Renames a non-empty directory into the tree's root and adds it to `pending`, to be emptied later.
  /// - Returns: 0 on success, otherwise the `errno` value.
  private mutating func moveToRoot(_ name: UnsafePointer<CChar>, from directory: Int32) -> Int32 {
    let newName = FileName.random()
    if renameat(directory, name, root, newName.bytes) != 0 {
      // The move rewrites the directory's `..`, for which a non-root user needs write permission on it.
      guard errno == EACCES, makeAccessible(name, in: directory) else { return errno }
      guard renameat(directory, name, root, newName.bytes) == 0 else { return errno }
    }
    pending.append(newName)
    return 0
  }

  /// Opens a directory in order to empty it. When running as the root user, also takes ownership of it.
  /// - Returns: a descriptor, or -1. A failure is recorded in `outcome`, unless the directory no longer exists.
  private mutating func open(_ name: [CChar], in parent: Int32, _ relativePath: [FileName]) -> Int32 {
    var descriptor = hero_open_directory(parent, name)
    if descriptor < 0, errno == EACCES, makeAccessible(name, in: parent) {
      descriptor = hero_open_directory(parent, name)
    }
    guard descriptor >= 0 else {
      let code = errno
      // Replaced meanwhile by a file or a link.
      if code == ENOTDIR || code == ELOOP {
        let code = Self.remove(name, in: parent, isDirectory: false)
        if code == 0 { changes += 1 } else if code != ENOENT { recordFailure(code, relativePath) }
      } else if code != ENOENT {
        recordFailure(code, relativePath)
      }
      return -1
    }
    var file = hero_file()
    let code = hero_describe(descriptor, &file) == 0 ? 0 : errno
    // Never descend into another mount.
    guard code == 0, work.isOnSameMount(file) else {
      close(descriptor)
      recordFailure(code == 0 ? EBUSY : code, relativePath)
      return -1
    }
    // Once the root user owns the directory, the job's surviving processes cannot refill it, and removing its entries
    // does not require CAP_FOWNER even if its sticky bit is set.
    let tookOwnership = geteuid() == 0 && file.owner != 0 && fchown(descriptor, 0, getegid()) == 0
    if tookOwnership || file.mode & 0o700 != 0o700 { fchmod(descriptor, 0o700) }
    return descriptor
  }

  /// Gives a directory's owner all permissions.
  ///
  /// fchmod(2) rejects an `O_PATH` descriptor, which needs no permission to open. chmod(2) accepts its `/proc/self/fd`
  /// path, which refers to the same directory even if its name has been reused.
  private func makeAccessible(_ name: UnsafePointer<CChar>, in parent: Int32) -> Bool {
    let code = errno
    let descriptor = hero_open_directory_path(parent, name)
    defer { errno = code }
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    var file = hero_file()
    guard hero_describe(descriptor, &file) == 0, work.isOnSameMount(file) else { return false }
    return chmod("/proc/self/fd/\(descriptor)", 0o700) == 0
  }

  /// Calls unlinkat(2), and retries with the opposite flag if `isDirectory` was wrong.
  /// - Returns: 0 on success, otherwise the `errno` value.
  private static func remove(_ name: UnsafePointer<CChar>, in parent: Int32, isDirectory: Bool) -> Int32 {
    if unlinkat(parent, name, isDirectory ? AT_REMOVEDIR : 0) == 0 { return 0 }
    guard errno == (isDirectory ? ENOTDIR : EISDIR) else { return errno }
    return unlinkat(parent, name, isDirectory ? 0 : AT_REMOVEDIR) == 0 ? 0 : errno
  }

  /// - Parameter relativePath: the entry's path components below the tree's root; empty for the root itself.
  private mutating func recordFailure(_ code: Int32, _ relativePath: [FileName]) {
    outcome.refusals += 1
    if outcome.refused == nil {
      outcome.refused = (([work.path, "\(name)"] + relativePath.map { "\($0)" }).joined(separator: "/"), code)
    }
  }
}
