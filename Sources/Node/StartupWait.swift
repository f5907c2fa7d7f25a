import EventLoop
import Logging
import NodeSettings
import Synchronization

/// Tells the local command line and the service manager what a starting node waits for.
final class StartupWait: Sendable {
  private let file: StartupStatus
  private let isShown = Atomic(false)

  init(in dataDirectory: String) { file = StartupStatus(in: dataDirectory) }

  /// - Parameter text: a sentence that follows "it".
  func report(_ text: String) {
    file.write(text)
    ServiceManager.show(status: "The node \(text)")
    isShown.store(true, ordering: .relaxed)
  }

  func end() {
    file.remove()
    if isShown.exchange(false, ordering: .relaxed) { ServiceManager.show(status: "") }
  }

  /// Waits while the node would advertise a loopback address to peers on other machines, as it would early in a boot.
  static func forAddress(_ configuration: NodeConfiguration, on loop: EventLoop, logger: Logger) async throws {
    let cluster = configuration.cluster
    guard cluster.isConfigured, cluster.advertise == nil, let listener = try? cluster.listen.socketAddress,
      listener.isUnspecified, listener.advertised.isLoopback
    else { return }
    let hosts = try await loop.blocking { cluster.options.peerHosts }
    guard
      await hosts.concurrentMap(on: loop, { await needsAddress(toReach: $0, from: listener, on: loop) }).contains(true)
    else { return }
    let wait = StartupWait(in: configuration.dataDirectory)
    defer { wait.end() }
    let remedy = "bring the network up, or set cluster.advertise"
    logger.warning("waiting for a network address", metadata: ["listen": "\(cluster.listen)", "remedy": "\(remedy)"])
    wait.report("waits for a network address for cluster.listen \(cluster.listen); \(remedy)")
    while listener.advertised.isLoopback { try await loop.sleep(for: .milliseconds(200)) }
  }

  /// A name that cannot be resolved is taken for another machine's. An IPv4 address would not help to reach an IPv6 one.
  private static func needsAddress(toReach host: String, from listener: SocketAddress, on loop: EventLoop) async -> Bool
  {
    let lookup = await loop.withTimeout(.seconds(2)) { try? await SocketAddress.resolve(host: host, port: 0, on: loop) }
    guard let addresses = lookup ?? nil else { return true }
    return addresses.contains {
      !$0.isLoopback && !$0.isUnspecified && !$0.isLinkLocal && (listener.isIPv6 || !$0.isIPv6)
    }
  }
}
