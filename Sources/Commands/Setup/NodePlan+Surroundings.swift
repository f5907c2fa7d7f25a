import EventLoop
import ExactText
import Glibc
import NodeSettings
import PostgresJobStore
import Terminal

// Fits a new node to its network, and warns about what would keep it from working.

extension NodePlan {
  /// Makes the default listeners accept IPv6 too, if that is how other machines will call them.
  /// - Parameter source: the address of this machine from which a member was reached.
  mutating func chooseListeners(source: SocketAddress? = nil, on loop: EventLoop) async {
    let hosts = [node.cluster.advertise ?? node.cluster.listen, node.api.listen].map(\.host)
    let addresses = await hosts.concurrentMap(on: loop) { host in
      await loop.withTimeout(.seconds(2)) { try? await SocketAddress.resolve(host: host, port: 0, on: loop).first }
        ?? nil
    }
    // A listener on [::] is no sign of IPv6 peers, and one on [::1] has none.
    let needsIPv6 = addresses.contains { $0.map { $0.isIPv6 && !$0.isUnspecified && !$0.isLoopback } ?? false }
    if needsIPv6 || source?.isIPv6 == true || SocketAddress.isMachineIPv6Only {
      if !isAPIChosen { Self.widen(&node.api.listen) }
      if !isClusterChosen { Self.widen(&node.cluster.listen) }
      for listener in [node.api.listen, node.cluster.listen] where listener.host == "0.0.0.0" {
        StandardStreams.error("warning: \(listener) accepts no IPv6 connections; use [::]:\(listener.port)\n")
      }
    }
    if let source { node.cluster.useSource(source) }
  }

  private static func widen(_ listener: inout HostPort) {
    if listener.host == "0.0.0.0" { listener = HostPort(host: "::", port: listener.port) }
  }

  /// Warns if a wildcard listener has only a loopback address to offer to other machines.
  func warnOfLoopback() {
    guard apiAddress.isLoopback, !node.api.listen.isLoopback, !node.cluster.listen.isLoopback,
      node.cluster.advertise == nil
    else { return }
    StandardStreams.error(
      "warning: this machine has no network address for \(node.api.listen), so the token works only here\n"
        + "  once it has one, start the node and run `hero-supervisor cluster token create`\n")
  }

  /// Tries the database, and warns if the node could not use it. Call it as the owner of the data directory.
  func warnOfDatabase(in credentials: ClusterCredentials, isNewCluster: Bool, on loop: EventLoop) async {
    guard let url = credentials.parts[.postgresURL] else { return }
    // libpq looks for certificates in the home directory, and fails on root's once this process has dropped root.
    if let home = getenv("HOME"), access(home, X_OK) != 0 { setenv("HOME", node.dataDirectory, 1) }
    let options = PostgresJobStore.Options(url: trimmed(url.reveal()), node: node.nodeName, instance: "")
    guard let problem = await SetupCheck.run(options, isNewCluster: isNewCluster, on: loop) else { return }
    let file = "\(node.dataDirectory)/\(ClusterCredentials.Part.postgresURL.rawValue)"
    let lines =
      ["warning: the database is not ready for this node: \(problem)"] + (problem.remedy.map { ["  \($0)"] } ?? [])
    StandardStreams.error((lines + ["  the connection string is in \(file)"]).map { "\($0.printable())\n" }.joined())
  }
}
