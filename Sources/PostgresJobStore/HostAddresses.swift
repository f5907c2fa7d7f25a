import EventLoop
import ExactText
import Synchronization

/// Resolves the host names in connection strings, and caches the last result for each.
///
/// libpq's own lookup blocks for as long as a name server is unresponsive. Here a lookup that fails or times out falls
/// back to the cached addresses. Certificates are still verified against the name (libpq documentation, "hostaddr").
///
/// libpq tries the hosts in order, and waits seconds for each silent one. So the one that worked last comes first.
final class HostAddresses: Sendable {
  typealias LookUp = @Sendable (String, EventLoop) async throws(UVError) -> [SocketAddress]

  private let lookUp: LookUp
  private let known = Mutex<[ExactText: [String]]>([:])
  private let lastServer = Mutex<String?>(nil)

  /// The server that worked last, as `ADDRESS:PORT`.
  var preferred: String? {
    get { lastServer.withLock { $0 } }
    set { lastServer.withLock { $0 = newValue } }
  }

  /// The lookup timeout. A healthy name server answers sooner. If a query is lost, the cached addresses are used
  /// instead of waiting for the system's resolver to repeat it.
  private static var timeout: Duration { .seconds(2) }

  init(
    by lookUp: @escaping LookUp = { (host, loop) async throws(UVError) in
      try await SocketAddress.resolve(host: host, port: 0, on: loop)
    }
  ) {
    self.lookUp = lookUp
  }

  /// Returns connection parameters that pair each host with each of its addresses, so that libpq needs no DNS.
  /// - Returns: an empty array if the string has one host, which is not a name.
  /// - Throws: `notConnected` if no host has an address.
  func parameters(for text: String, on loop: EventLoop) async throws(PostgresError) -> [(String, String)] {
    guard let (hosts, ports) = Self.hosts(in: text) else { return [] }
    var entries: [(host: String, address: String, port: String)] = []
    var failure: UVError?
    for (host, port) in zip(hosts, ports) {
      guard Self.isName(host) else {
        // With an empty `hostaddr`, libpq uses the host as it is.
        entries.append((host, "", port))
        continue
      }
      do throws(UVError) {
        entries += try await addresses(of: host, on: loop).map { (host, $0, port) }
      } catch {
        failure = error
      }
    }
    if entries.isEmpty, let failure { throw .notConnected("\(failure)") }
    let preferred = preferred
    if let index = entries.firstIndex(where: { Self.server($0.host, $0.address, $0.port) == preferred }) {
      entries.insert(entries.remove(at: index), at: 0)
    }
    let lists = [
      ("host", entries.map { $0.host }), ("hostaddr", entries.map { $0.address }), ("port", entries.map { $0.port }),
    ]
    // Omit a parameter that no host sets, so that libpq uses its default.
    return lists.filter { !$0.1.allSatisfy(\.isEmpty) }.map { ($0.0, $0.1.joined(separator: ",")) }
  }

  /// - Parameter address: empty if `host` is no name.
  static func server(_ host: String, _ address: String, _ port: String) -> String {
    "\(isName(host) ? address : host):\(port.isEmpty ? "5432" : port)"
  }

  private func addresses(of host: String, on loop: EventLoop) async throws(UVError) -> [String] {
    let answer = await loop.withTimeout(Self.timeout) { [lookUp] in
      await Result.of { () async throws(UVError) in try await lookUp(host, loop) }
    }
    switch answer ?? .failure(UVError(code: UVError.timedOut, operation: "look up the host \"\(host)\"")) {
    case .success(let found):
      let addresses = found.map(\.host)
      known.withLock { $0[ExactText(host)] = addresses }
      return addresses
    case .failure(let error):
      guard let addresses = known.withLock({ $0[ExactText(host)] }) else { throw error }
      return addresses
    }
  }

  /// Returns the hosts and ports of a connection string, or `nil` if there is nothing to resolve or order.
  private static func hosts(in text: String) -> (hosts: [String], ports: [String])? {
    guard let values = ConnectionString.values(in: text) else { return nil }
    func list(_ name: String) -> [String] {
      (values[name] ?? "").split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }
    let hosts = list("host")
    var ports = list("port")
    if ports.count == 1 { ports = Array(repeating: ports[0], count: hosts.count) }
    // Let libpq report a mismatch between the numbers of hosts and ports.
    guard values["hostaddr"] == nil, ports.count == hosts.count else { return nil }
    guard hosts.count > 1 || hosts.contains(where: isName) else { return nil }
    return (hosts, ports)
  }

  /// Whether `host` is a name to resolve, rather than an address, a Unix socket directory or empty.
  private static func isName(_ host: String) -> Bool {
    !host.isEmpty && !host.hasPrefix("/") && !host.hasPrefix("@") && (try? SocketAddress(host: host, port: 0)) == nil
  }
}
