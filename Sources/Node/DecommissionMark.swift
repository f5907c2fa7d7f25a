import EventLoop
import Glibc
import Terminal

/// The file that keeps a decommissioned node from rejoining when its service manager restarts it.
struct DecommissionMark: Sendable {
  private let path: String

  init(in dataDirectory: String) { path = "\(dataDirectory)/decommissioned" }

  /// Blocking.
  func write() throws(UVError) {
    try DurableFile.write(Array("Delete this file to start the node again.\n".utf8), to: path)
  }

  /// Fails with the exit status after which the systemd unit is not restarted.
  func refuseStart() throws(CommandFailure) {
    guard access(path, F_OK) == 0 else { return }
    throw .usage("this node was decommissioned", hints: ["delete \(path) to let it join the cluster again"])
  }
}
