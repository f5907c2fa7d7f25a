import Cluster
import EventLoop
import Glibc
import JobFiles

/// The files of the spool (docs/reference/storage-layouts.md). All calls block.
struct SpoolDirectory: Sendable {
  let path: String
  /// The free space that it leaves to a SQLite store, which needs some even to record results and delete jobs.
  var sparedBytes = 64 << 20

  private static let version: UInt8 = 1
  /// Enough for the version and the longest lease.
  private static let headerBytes = 16 + 2 * (RunnerName.maximumBytes + JobID.maximumBytes)

  /// The contents of an entry's file.
  static func encode(_ entry: SpoolEntry, of lease: WorkLease) -> [UInt8] {
    var writer = WireWriter()
    writer.addInteger(version)
    writer.add(lease)
    entry.encode(into: &writer)
    return writer.bytes
  }

  /// Returns once the file is durable.
  func write(_ bytes: [UInt8], to file: SpoolFile, of lease: WorkLease) throws(UVError) {
    guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw UVError(errno: errno, operation: "mkdir \(path)") }
    let target = path(of: file, lease)
    if let volume = Volume(at: path), volume.free - file.bytes < sparedBytes {
      throw UVError(errno: ENOSPC, operation: "write \(target)")
    }
    do throws(UVError) {
      // The directory itself may be new.
      if file.number == 0 { try DurableFile.syncDirectory(of: path) }
      try DurableFile.write(bytes, to: target)
    } catch {
      unlink(target)
      throw error
    }
  }

  /// Returns `nil` if the file is damaged or gone.
  func read(_ file: SpoolFile, of lease: WorkLease) throws(UVError) -> SpoolEntry? {
    guard let bytes = try Self.contents(of: path(of: file, lease), atMost: file.bytes) else { return nil }
    var reader = WireReader(bytes)
    guard Self.header(&reader) == lease else { return nil }
    return try? SpoolEntry(file.kind, from: &reader)
  }

  /// A file that stays is only delivered again after a restart.
  func remove(_ files: some Sequence<SpoolFile>, of lease: WorkLease) {
    for file in files { unlink(path(of: file, lease)) }
  }

  /// Lists the leases, and deletes what an interrupted write has left.
  /// - Returns: also the names of the files that are damaged or of a later release. They stay.
  func load() throws(UVError) -> (leases: [WorkLease: SpooledLease], ignored: [String]) {
    var (found, ignored): ([(lease: WorkLease, file: SpoolFile)], [String]) = ([], [])
    for name in try names() {
      if name.hasSuffix(".new") {
        unlink("\(path)/\(name)")
      } else if let entry = try describe(name) {
        found.append(entry)
      } else {
        ignored.append(name)
      }
    }
    var leases: [WorkLease: SpooledLease] = [:]
    for (lease, file) in found.sorted(by: { $0.file.number < $1.file.number }) {
      leases[lease, default: SpooledLease()].add(file)
    }
    return (leases, ignored)
  }

  private func path(of file: SpoolFile, _ lease: WorkLease) -> String {
    "\(path)/\(Chunk.name(of: Array(lease.text.utf8))).\(file.number).\(file.kind.rawValue)"
  }

  private func describe(_ name: String) throws(UVError) -> (lease: WorkLease, file: SpoolFile)? {
    let (parts, whole) = (name.fields(separatedBy: "."), "\(path)/\(name)")
    var status = stat()
    guard parts.count == 3, let number = UInt32(parts[1]), let kind = SpoolEntry.Kind(rawValue: parts[2]),
      stat(whole, &status) == 0, let head = try Self.contents(of: whole, atMost: Self.headerBytes)
    else { return nil }
    var reader = WireReader(head)
    let file = SpoolFile(number: Int(number), kind: kind, bytes: Int(status.st_size))
    guard let lease = Self.header(&reader), path(of: file, lease) == whole else { return nil }
    return (lease, file)
  }

  private static func header(_ reader: inout WireReader) -> WorkLease? {
    (try? reader.integer(UInt8.self)) == version ? try? reader.value(WorkLease.self) : nil
  }

  private func names() throws(UVError) -> [String] {
    guard let listing = opendir(path) else {
      if errno == ENOENT { return [] }
      throw UVError(errno: errno, operation: "open \(path)")
    }
    defer { closedir(listing) }
    var names: [String] = []
    while let entry = readdir(listing) {
      names.append(
        withUnsafePointer(to: &entry.pointee.d_name) {
          $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
        })
    }
    return names.filter { $0 != "." && $0 != ".." }
  }

  /// Returns `nil` if there is no such file.
  private static func contents(of path: String, atMost limit: Int) throws(UVError) -> [UInt8]? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else {
      if errno == ENOENT { return nil }
      throw UVError(errno: errno, operation: "open \(path)")
    }
    defer { close(descriptor) }
    var (bytes, filled) = ([UInt8](repeating: 0, count: limit), 0)
    while filled < limit {
      let count = bytes[filled...].withUnsafeMutableBytes { Glibc.read(descriptor, $0.baseAddress, $0.count) }
      if count == 0 { break }
      guard count > 0 || errno == EINTR else { throw UVError(errno: errno, operation: "read \(path)") }
      filled += max(count, 0)
    }
    return Array(bytes[..<filled])
  }
}
