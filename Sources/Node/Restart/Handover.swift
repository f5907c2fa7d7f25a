import Cluster
import EventLoop
import Glibc
import NodeSettings
import Supervisor
import Terminal

/// What a node passes to its next program in a restart in place. It is a file in memory, and never reaches a disk.
struct Handover {
  struct Listener {
    let address: String
    let socket: KeptDescriptor
  }

  /// The version that this program writes. It also covers the launchers' reports and signals.
  static let version = 1
  static let readableVersions = [1]
  /// Holds the process id and the file's descriptor.
  private static let variable = "_HERO_HANDOVER"

  var report: RestartReport
  /// The path of the installed program.
  let program: String
  /// The node's session in PostgreSQL.
  let session: Int?
  let listeners: [Listener]
  let workerCertificates: WorkerCertificates?
  /// Whether a signal has told the node to stop meanwhile.
  let mustStop: Bool
  let work: KeptWork

  /// Returns the handover with which this program was executed, if any. Call it once, before any thread starts.
  static func take() throws(CommandFailure) -> Handover? {
    let numbers = processEnvironment()[variable]?.split(separator: ":").compactMap { Int32($0) } ?? []
    unsetenv(variable)
    guard numbers.count == 2, numbers[0] == getpid() else { return nil }
    let file = MemoryFile(adopting: numbers[1])
    defer { file.close() }
    var bytes: [UInt8] = []
    while case let chunk = file.read(at: bytes.count, count: 1 << 20), !chunk.isEmpty { bytes += chunk }
    do { return try Handover(wireBytes: bytes) } catch { throw .failed("cannot read the handover: \(error.reason)") }
  }

  /// - Returns: only if it fails.
  func execute(_ next: Reexecution, adding variables: [String]) -> CommandFailure {
    let file: MemoryFile
    do { file = try MemoryFile(wireBytes) } catch { return .failed("cannot write the handover: \(error)") }
    defer { file.close() }
    _ = KeptDescriptor(file.descriptor)
    return next.execute(
      adding: variables + ["\(Self.variable)=\(getpid()):\(file.descriptor)"], blocking: [SIGTERM, SIGINT, SIGHUP])
  }
}

extension Handover: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(each: Self.version, report, program, session, listeners, workerCertificates, mustStop, work)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    guard Self.readableVersions.contains(try reader.value(Int.self)) else { throw MalformedWire("an unknown version") }
    (report, program, session, listeners, workerCertificates, mustStop, work) = try reader.values()
  }
}

extension Handover.Listener: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: address, socket) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (address, socket) = try reader.values()
  }
}
