import EventLoop
import Glibc
import Wire

/// What ends a node's processes if it crashes or hangs during a restart in place.
package struct KeptGuard {
  let pid: Int?
  /// The guard process's input.
  let pipe: KeptDescriptor?
  let livenessPipe: [KeptDescriptor]
  /// When that process kills the node, unless it has been dismissed.
  let takeoverDeadline: KeptInstant
  /// When the node has to be ready.
  let deadline: KeptInstant

  /// Ends the guard process without its killing anything. Its successor must have been started.
  func dismiss() throws(UVError) {
    if let pid { kill(Int32(pid), SIGKILL) }
    if let pipe { close(pipe.take()) }
    // A guard cannot kill a node that is PID 1.
    guard takeoverDeadline.instant > .now else {
      throw UVError(errno: ETIMEDOUT, operation: "replace the former guard")
    }
  }
}

extension KeptGuard: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: pid, pipe, livenessPipe, takeoverDeadline, deadline)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (pid, pipe, livenessPipe, takeoverDeadline, deadline) = try reader.values()
  }
}
