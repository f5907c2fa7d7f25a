import CSQLite
import Glibc
import JobModel

/// Replaces the file of a stopped node with a copy that has no unused pages. That takes half the room of `VACUUM`.
package enum SQLiteCompaction {
  /// Blocks until it is done, and returns the store's sizes in bytes.
  /// - Throws: `SQLiteJobStoreError`.
  package static func run(path: String) throws -> (before: Int, after: Int) {
    guard let resolved = realpath(path, nil) else { throw systemError }
    let file = String(cString: resolved)
    free(resolved)
    let lock = try SQLiteJobStore.lockFile(at: path)
    defer { lock.release() }
    let copy = "\(file).compact"
    // An interrupted run may have left one.
    unlink(copy)
    defer { unlink(copy) }
    DiskReserve.release(at: path)
    let before = status(file).st_size + status("\(file)-wal").st_size
    do { try replace(file, through: copy) } catch let error as DatabaseError where error.code == SQLITE_BUSY {
      throw SQLiteJobStoreError.cannotOpen("another program has it open, such as an export")
    } catch {
      throw SQLiteJobStore.openingError(error)
    }
    return (before, status(file).st_size)
  }

  private static func replace(_ file: String, through copy: String) throws {
    let database = try Database(path: file)
    defer { database.close() }
    _ = try Schema.version(of: database)
    // The old file's WAL must not outlive it. This fails unless no other connection is open.
    guard try database.text("PRAGMA journal_mode = DELETE") == "delete" else {
      throw SQLiteJobStoreError.cannotOpen("its write-ahead log cannot be removed")
    }
    try requireRoom(for: database, at: file)
    let descriptor = open(copy, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw systemError }
    defer { close(descriptor) }
    let original = status(file)
    guard geteuid() == original.st_uid || fchown(descriptor, original.st_uid, original.st_gid) == 0 else {
      throw systemError
    }
    try database.run("VACUUM INTO ?", [.text(copy)])
    guard fsync(descriptor) == 0, rename(copy, file) == 0 else { throw systemError }
    let directory = open(String(file[...file.utf8.lastIndex(of: UInt8(ascii: "/"))!]), O_RDONLY | O_CLOEXEC)
    guard directory >= 0 else { throw systemError }
    defer { close(directory) }
    guard fsync(directory) == 0 else { throw systemError }
  }

  private static func requireRoom(for database: Database, at file: String) throws {
    let query = """
      SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size
      """
    let live = Int(try database.int(query) ?? 0)
    let needed = live + live / 50
    guard let volume = Volume(at: file), volume.free < needed else { return }
    throw SQLiteJobStoreError.cannotOpen(
      "it needs \(sizeText(needed)) of free space, and \(sizeText(volume.free)) is free; delete jobs or other files first"
    )
  }

  private static var systemError: SQLiteJobStoreError { .cannotOpen(String(cString: strerror(errno))) }

  private static func status(_ path: String) -> stat {
    var status = stat()
    _ = stat(path, &status)
    return status
  }
}
