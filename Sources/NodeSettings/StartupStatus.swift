import EventLoop
import Execution
import Glibc

/// The file `starting`, which tells the local command line what a node waits for before its API listens.
package struct StartupStatus: Sendable {
  private let path: String

  package init(in dataDirectory: String) { path = "\(dataDirectory)/starting" }

  /// A failure is ignored, because the node logs the same.
  /// - Parameter text: a sentence that follows "it".
  package func write(_ text: String) {
    guard let file = fopen(path, "we") else { return }
    fputs("\(getpid())\n\(Self.identity(of: getpid()))\n\(text)", file)
    fclose(file)
  }

  package func remove() { unlink(path) }

  /// Returns `nil` unless the process that wrote the file is still there.
  package func read() -> String? {
    guard let bytes = try? FileBytes.read(path).bytes else { return nil }
    let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n", maxSplits: 2)
    guard lines.count == 3, let pid = Int32(lines[0]), lines[1] == Self.identity(of: pid) else { return nil }
    return String(lines[2])
  }

  private static func identity(of pid: Int32) -> String {
    "\(ProcessTable.bootID()) \(ProcessTable.entry(pid)?.startTicks ?? 0)"
  }
}
