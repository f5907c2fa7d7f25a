import JobModel
import Wire

/// A `JobProcess` across a restart in place.
struct KeptProcess {
  let launcher: KeptLauncher
  let group: KeptGroup?
  let command: String
  let cpuSeconds: Int?
  let graceSeconds: Double
  /// How much of its standard input is in the pipe or has been read.
  let inputOffset: Int
  let stdout: OutputCapture
  let stderr: OutputCapture
  let spool: OutputSpool
  let clock: OutputClock
  let hasPieces: Bool
  /// The values that it was started with, which may have been changed since.
  let secrets: [String]
  let masks: [KeptMask]
  let stopReason: String?
  let hasTimedOut: Bool
  /// The end of its timeout or, once it was told to end, of its grace period.
  let deadline: KeptInstant?
}

struct KeptLauncher {
  let pid: Int
  let isReaped: Bool
  /// The order file, which has the launcher's report.
  let order: KeptDescriptor
  /// `nil` for a stream that is closed.
  let stdin, stdout, stderr: KeptDescriptor?
}

struct KeptGroup {
  let path: String
  let directory: KeptDescriptor
  let declaredMemory: Int?
}

/// The state of an `OutputMask` as text, since the numbers of an automaton's states differ between processes.
struct KeptMask {
  /// The start of a possible match, as far as it has been replaced already.
  let context: WireBytes
  let held: WireBytes
  let count: Int
}

extension KeptProcess: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(
      each: launcher, group, command, cpuSeconds, graceSeconds, inputOffset, stdout, stderr, spool, clock, hasPieces,
      secrets,
      masks, stopReason, hasTimedOut, deadline)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (
      launcher, group, command, cpuSeconds, graceSeconds, inputOffset, stdout, stderr, spool, clock, hasPieces, secrets,
      masks,
      stopReason, hasTimedOut, deadline
    ) = try reader.values()
  }
}

extension KeptLauncher: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: pid, isReaped, order, stdin, stdout, stderr) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (pid, isReaped, order, stdin, stdout, stderr) = try reader.values()
  }
}

extension KeptGroup: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: path, directory, declaredMemory) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (path, directory, declaredMemory) = try reader.values()
  }
}

extension KeptMask: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: context, held, count) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (context, held, count) = try reader.values()
  }
}
