import Glibc
import Terminal

/// The destination of an export: a file that only its owner can access, or standard output.
///
/// An interrupted export is truncated to its last checkpoint and resumed, which yields the same lines as an
/// uninterrupted one if the store has not changed meanwhile.
package struct ExportFile {
  /// `nil` for standard output.
  let path: String?
  private let descriptor: Int32
  private var canResume = true

  /// Streams the export to standard output, where it cannot be resumed.
  package static let standardOutput = ExportFile(path: nil, descriptor: STDOUT_FILENO)

  /// The valid part of an existing export, up to its last checkpoint.
  package struct Beginning {
    let checkpoint: ExportCheckpoint
    /// The running checksum of the file up to and including the checkpoint's line, from which a resumed export
    /// continues.
    let seal: ExportSeal
    fileprivate let byteCount: Int
    /// Whether the file already has its `end` line, so that nothing remains to export.
    package let isComplete: Bool
  }

  /// Creates a file with mode 0600; fails if the path already exists.
  package static func make(_ path: String, canResume: Bool = true) throws(CommandFailure) -> ExportFile {
    let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    if descriptor < 0 && errno == EEXIST {
      let resumption = canResume ? "--resume continues an interrupted export; otherwise " : ""
      throw CommandFailure(
        message: "\(path) already exists", hints: ["\(resumption)remove the file or choose another name"],
        status: .usage)
    }
    guard descriptor >= 0 else {
      throw CommandFailure(message: "cannot create \(path): \(errorText(errno))", status: .failed)
    }
    return ExportFile(path: path, descriptor: descriptor, canResume: canResume)
  }

  /// Opens an interrupted export and truncates it to its last checkpoint, or creates the file if it is missing.
  /// - Parameter store: the store from which the existing export must come.
  /// - Returns: the file and its valid part, which is `nil` if there was no checkpoint and the file is now empty.
  package static func resume(
    _ path: String, of store: StoreIdentity
  ) throws(CommandFailure) -> (file: ExportFile, beginning: Beginning?) {
    let descriptor = open(path, O_RDWR | O_CLOEXEC)
    if descriptor < 0 && errno == ENOENT { return (try make(path), nil) }
    guard descriptor >= 0 else {
      throw CommandFailure(message: "cannot open \(path): \(errorText(errno))", status: .failed)
    }
    let file = ExportFile(path: path, descriptor: descriptor)
    let (header, beginning) = try file.readBeginning(path)
    if let header, header.store != store {
      throw CommandFailure(
        message: "cannot resume \(path): it is an export of another store", hints: ["the file was not changed"],
        status: .failed)
    }
    guard ftruncate(descriptor, beginning?.byteCount ?? 0) == 0, lseek(descriptor, 0, SEEK_END) >= 0 else {
      throw file.failure("truncate", errno)
    }
    return (file, beginning)
  }

  /// Returns the header, if the file has one, and the part up to the last valid checkpoint, if it has one.
  private func readBeginning(_ path: String) throws(CommandFailure) -> (ExportHeader?, Beginning?) {
    var reader = ExportReader(descriptor, named: path)
    var header: ExportHeader?
    var last: Beginning?
    do throws(ExportDamage) {
      while let line = try reader.next() {
        switch line {
        case .header(let found): header = found
        case .checkpoint(let checkpoint), .end(let checkpoint):
          // New lines may follow only a whole line, and only a header that this program could have written.
          guard reader.isAtLineStart, reader.isComplete || header!.version == ExportHeader.version else { break }
          last = Beginning(
            checkpoint: checkpoint, seal: reader.seal.copy(), byteCount: reader.byteCount,
            isComplete: reader.isComplete)
        case .record, .output, .files, .runner, .job, .webhook: break
        }
      }
    } catch .truncated {
      // An interrupted export is expected to be truncated.
    } catch .line where header != nil {
      // Damage after the last valid checkpoint is harmless, because that part is rewritten.
    } catch {
      throw CommandFailure(
        message: "cannot resume \(path): \(error)", hints: ["the file was not changed"], status: .failed)
    }
    return (header, last)
  }

  package func write(_ bytes: [UInt8]) throws(CommandFailure) {
    guard path != nil else { return StandardStreams.out(bytes) }
    var written = 0
    while written < bytes.count {
      let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress! + written, $0.count - written) }
      if count >= 0 { written += count } else if errno != EINTR { throw failure("write", errno) }
    }
  }

  /// Syncs the file to disk and closes it.
  package func close() throws(CommandFailure) {
    guard path != nil else { return }
    guard fsync(descriptor) == 0 else { throw failure("write", errno) }
    Glibc.close(descriptor)
  }

  private func failure(_ verb: String, _ code: Int32) -> CommandFailure {
    CommandFailure(
      message: "cannot \(verb) \(path ?? "standard output"): \(errorText(code))",
      hints: ["fix the cause, then repeat the command\(canResume ? " with --resume" : "")"], status: .failed)
  }
}
