import CDirectories
import CSQLite
import Glibc
import JobModel
import Synchronization

/// Disk space that the store sets aside, and lends to a transaction that finds the disk full.
///
/// The blocks belong to a file of length zero, so other programs cannot take them and backups do not copy them. Where
/// the file system cannot allocate ahead, the reserve still bounds the store's own growth.
/// Except for `reading`, use it only while holding the writer connection.
final class DiskReserve: Sendable {
  /// What a transaction does, which decides how much of the reserve it may use up.
  enum Purpose: Sendable { case files, jobs, deletion }

  struct Reading: Sendable {
    var space = StoreSpace()
    /// Starts continue for longer than submissions, so that a backlog which fills the disk can still drain.
    var refusesStarts = false
  }

  private static let maximumBytes = 32 << 20
  /// With this much free space, transactions run without a limit.
  private static let ampleBytes = 1 << 30

  private let path: String
  private let size: Int
  private let pageSize: Int
  private let latest = Mutex(Reading())

  var reading: Reading { latest.withLock { $0 } }

  /// - Parameter path: the database file.
  init(for database: Database, at path: String) throws {
    self.path = path
    size = min(Self.maximumBytes, (Volume(at: path)?.total ?? .max) / 8) & ~0xFFF
    pageSize = Int(try database.int("PRAGMA page_size") ?? 4096)
    // The reserve must have room for a checkpoint of the whole WAL.
    let pages = max(1, min(1000, size / 8 / pageSize))
    try database.execute("PRAGMA wal_autocheckpoint = \(pages); PRAGMA journal_size_limit = \(size / 4)")
    // On a full disk, the rest of the node's start needs the space first.
    if !measure(database).space.isFull { refill(database) }
  }

  /// Frees the reserve if the disk is nearly full, since even opening the database needs some space.
  static func releaseIfNeeded(at path: String) {
    if let volume = Volume(at: path), volume.free < maximumBytes { release(at: path) }
  }

  static func release(at path: String) { unlink("\(path).reserve") }

  /// Runs a transaction, and once more with the reserve's space if the disk is full.
  func run<Value>(_ purpose: Purpose, in database: Database, _ transaction: () throws -> Value) throws -> Value {
    let isTight = free < Self.ampleBytes
    defer { if isTight { measure(database) } }
    do {
      return try isTight ? limitingGrowth(purpose, in: database, transaction) : transaction()
    } catch let error as DatabaseError where error.code == SQLITE_FULL {
      defer {
        // A failed transaction leaves its pages in the WAL.
        if length("-wal") > size / 4 { try? database.run("PRAGMA wal_checkpoint(TRUNCATE)") }
        refill(database)
      }
      // With space left, the transaction has met its limit.
      guard free < size / 4 else { throw error }
      hold(purpose == .deletion ? 0 : min(held, size / 8))
      try? database.run("PRAGMA wal_checkpoint(RESTART)")
      return try limitingGrowth(purpose, in: database, transaction)
    }
  }

  /// Keeps the database small enough for a checkpoint to succeed. Otherwise the WAL could never start over, and not
  /// even a deletion could be written.
  private func limitingGrowth<Value>(_ purpose: Purpose, in database: Database, _ transaction: () throws -> Value)
    throws -> Value
  {
    if purpose == .deletion { return try transaction() }
    let pages = Int(try database.int("PRAGMA page_count") ?? 0)
    let untouchable = purpose == .files ? size * 3 / 4 : size / 2
    // A new page is stored twice: in the WAL and in the database.
    let growth = max(0, room(pages: pages) - untouchable) / 2
    try database.execute("PRAGMA max_page_count = \(pages + growth / pageSize)")
    defer { try? database.execute("PRAGMA max_page_count = \(UInt32.max - 1)") }
    return try transaction()
  }

  /// Measures the space, and takes back what was lent.
  func refill(_ database: Database) {
    // A store that has room within its file accepts jobs, and these need space for their workspaces.
    let spared = measure(database).space.isFull ? 0 : size / 4
    let available = free + held
    let target = min(size, available, max(size / 4, available - spared))
    // The file system may round up, or add blocks of its own.
    if abs(target - held) > size / 32 { hold(target) }
  }

  @discardableResult
  private func measure(_ database: Database) -> Reading {
    guard let pages = try? database.int("PRAGMA page_count"), let unused = try? database.int("PRAGMA freelist_count")
    else { return reading }
    let (outside, reusable) = (room(pages: Int(pages)), Int(unused) * pageSize)
    let refusesStarts = outside + reusable < size * 3 / 2 || outside < size * 3 / 8
    let space = StoreSpace(
      bytes: length("") + length("-wal"), reusableBytes: reusable,
      isFull: refusesStarts || outside + reusable < size * 2)
    let new = Reading(space: space, refusesStarts: refusesStarts)
    latest.withLock { $0 = new }
    return new
  }

  /// The space beside a database of that many pages, including the reserve and the WAL.
  private func room(pages: Int) -> Int { free + held + length("-wal") + length("") - pages * pageSize }

  private var free: Int { Volume(at: path)?.free ?? Self.ampleBytes }
  private var held: Int { Int(status(".reserve").st_blocks) * 512 }
  private func length(_ suffix: String) -> Int { Int(status(suffix).st_size) }

  private func status(_ suffix: String) -> stat {
    var status = stat()
    _ = stat(path + suffix, &status)
    return status
  }

  /// If this fails, the next `refill` tries again.
  private func hold(_ bytes: Int) {
    let descriptor = open("\(path).reserve", O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    if bytes < held { _ = ftruncate(descriptor, 0) }
    if bytes > 0 { _ = hero_allocate_blocks(descriptor, bytes) }
  }
}
