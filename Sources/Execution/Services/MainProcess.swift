import EventLoop
import ExactText
import Glibc

/// The process that a copy's launcher has started.
package struct MainProcess: Sendable {
  /// In the node's PID namespace.
  package let pid: Int32
  /// Whether it is a shell that runs the payload, and not the program that the payload starts.
  package let isShell: Bool

  /// Returns `nil` if it has not started, or has ended. It blocks on I/O.
  init?(launcher: Int32, isSandboxed: Bool, payloadFile: String?) {
    // The kernel lists children in the order of their arrival, so adopted orphans follow the one that was forked.
    var found = ProcessTable.children(of: launcher).first
    if isSandboxed { found = found.flatMap { ProcessTable.children(of: $0).first } }
    // A process that has the launcher's name has yet to execute its command.
    guard let found, let name = ProcessTable.name(of: found), name != Launcher.fileName else { return nil }
    pid = found
    let arguments = KernelFiles.read("/proc/\(found)/cmdline", limit: 65_536)?.split(separator: 0) ?? []
    let runsPayload = payloadFile.map { file in arguments.contains { $0.elementsEqual(file.utf8) } } ?? true
    isShell = ExecutorConfiguration.shells.containsExactly(name) && runsPayload
  }

  /// Returns why the signal was not sent; `nil` if it was.
  func send(_ signal: Int32) -> String? {
    if isShell { return "its main process is still the shell; start the program with `exec`" }
    return kill(pid, signal) == 0 ? nil : "\(UVError(errno: errno, operation: "kill"))"
  }
}
