import Glibc

/// A loop's listening sockets, which can outlast an exec. Clients then wait in the backlog instead of being refused.
package final class ListeningSockets: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// Several sockets have the same address if its port is 0. They are matched in the order of their creation.
  package typealias Socket = (address: String, descriptor: Int32)

  private var open: [Socket] = []
  private var inherited: [Socket] = []
  private(set) var areKept = false

  /// From now on, closing a listener leaves its socket open.
  package func keep() -> [Socket] {
    areKept = true
    return open
  }

  /// Makes the next listeners at these addresses use the sockets.
  package func inherit(_ sockets: [Socket]) { inherited = sockets }

  package func closeUnclaimed() { for socket in exchange(&inherited, with: []) { close(socket.descriptor) } }

  /// Returns the inherited socket for an address, or else a new one.
  func claim(_ address: String, orBind bind: () throws(UVError) -> Int32) throws(UVError) -> Int32 {
    if let index = inherited.firstIndex(where: { $0.address == address }) {
      open.append(inherited.remove(at: index))
    } else {
      open.append((address, try bind()))
    }
    return open[open.count - 1].descriptor
  }

  func forget(_ descriptor: Int32) { open.removeAll { $0.descriptor == descriptor } }
}
