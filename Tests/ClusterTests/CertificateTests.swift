import EventLoop
import Gossip
import TLS
import TLSFixtures
import TestKit
import Testing

@testable import Cluster

/// A certificate says of a member who it is: nobody takes another one's name with his own.
@Suite("A member's certificate", .timeLimit(.minutes(5)))
struct CertificateTests {
  private let authority = TestAuthority()

  private func certificates(_ issued: CertificateAuthority.Issued) throws -> LinkCertificates {
    try LinkCertificates(try issued.identity, authorities: try authority.trusted())
  }

  /// Introduces itself to a node under a name, with a certificate.
  private func refusal(
    of issued: CertificateAuthority.Issued, as name: String, by node: TestNode
  ) async throws -> Bool {
    let loop = node.loop
    let security = LinkSecurity(
      try Keyring(keys: [testKey(1)], cluster: "test"), try certificates(issued))
    let address = try SocketAddress(parsing: node.address)
    let profile = MemberProfile(
      address: MemberAddress("127.0.0.1:1"), protocols: SWIM.supportedProtocols, startedAt: 1)
    let hello = Hello(
      name: MemberName(name), profile: profile, instance: UInt64.random(in: 1 ... .max))
    return try await Task(executorPreference: loop) {
      let tcp = try await TCPStream.connect(to: address, on: loop)
      let handshake = Handshake(tcp, .dialler, hello, security, on: loop)
      guard case .success = await handshake.run(within: .seconds(60)) else { return true }
      defer { handshake.stream.close() }
      // The listener introduces itself to nobody but the member of that name.
      while await node.cluster.links!.link(to: MemberName(name)) == nil { try await loop.sleep(for: .milliseconds(5)) }
      return false
    }.value
  }

  @Test("admits a peer of the previous release only with the cluster key", arguments: [true, false])
  func previousRelease(hasKey: Bool) async throws {
    try await withDirectory { directory in
      let issued = try ["a", "b"].map { try certificates(try authority.node($0, names: [$0])) }
      let a = try await TestNode("a", directory: directory) { $0.certificates = issued[0] }
      let b = try await TestNode("b", join: [a.address], directory: directory) {
        $0.certificates = issued[1]
        $0.protocols = 1...SWIM.supportedProtocols.lowerBound
        $0.joinTimeout = .zero
        if !hasKey { $0.keys = [testKey(2)] }
      }
      await b.cluster.join()
      let isDecided = await eventually {
        hasKey ? await a.cluster.members.count == 2 : a.log.contains(.warning, "has another cluster name or key")
      }
      #expect(isDecided)
      #expect(await a.cluster.members.count == (hasKey ? 2 : 1))
      for node in [a, b] { await node.stop() }
    }
  }

  @Test("of an outdated peer gets a hello and a proof, and is refused for its versions without a proof of its own")
  func outdatedPeer() async throws {
    try await withDirectory { directory in
      let issued = try ["a", "b"].map { try certificates(try authority.node($0, names: [$0])) }
      let a = try await TestNode("a", directory: directory) { $0.certificates = issued[0] }
      let newest = SWIM.supportedProtocols.lowerBound - 1
      let profile = MemberProfile(address: MemberAddress("127.0.0.1:1"), protocols: 1...newest, startedAt: 1)
      let peer = try await RawPeer(connectingTo: a.address, on: a.loop)
      try await peer.sendOnly(
        Hello(name: MemberName("b"), profile: profile, instance: 1),
        LinkSecurity(try Keyring(keys: [testKey(1)], cluster: "test"), issued[1]))
      try await peer.waitsForItsEnd(within: 60)
      var received = await peer.received
      let hello = try Hello.take(from: &received)
      #expect(hello?.profile.protocols == SWIM.supportedProtocols)
      #expect(received.count == 1 + 32, "a count and one tag")
      let isLogged = await eventually { a.log.contains(.warning, "it speaks versions 1 to \(newest)") }
      #expect(isLogged, "\(a.log.all)")
      await a.stop()
    }
  }

  @Test("ends its link when it is over, and the next is refused by its name and date")
  func expiry() async throws {
    // A busy machine may need longer than a certificate lasts to make the first link: then with one that lasts longer.
    for seconds in [8, 30, 120] where try await expires(after: seconds) { return }
    Issue.record("there was no link within two minutes")
  }

  /// - Returns: whether there was a link before the certificate was over.
  private func expires(after seconds: Int) async throws -> Bool {
    var hadLink = false
    try await withDirectory { directory in
      let lasting = try certificates(try authority.node("a", names: ["a"]))
      let brief = try certificates(
        try authority.authority.issue("b", for: .node(names: ["b"], addresses: []), seconds: seconds))
      let a = try await TestNode("a", directory: directory) { $0.certificates = lasting }
      let b = try await TestNode("b", join: [a.address], directory: directory) {
        $0.certificates = brief
        $0.joinTimeout = .seconds(seconds)
      }
      await b.cluster.join()
      hadLink = await !a.cluster.linked.isEmpty
      if hadLink {
        let isSaid = await eventually {
          let log = a.log.all.joined(separator: "\n")
          return log.contains(/a peer link broke.*its certificate \(DNS:b\) expired on 20/)
            && log.contains(/a connection was refused.*its certificate \(DNS:b\) expired on 20/)
        }
        #expect(isSaid, "\(a.log.all)")
      }
      await b.stop()
      await a.stop()
    }
    return hadLink
  }

  @Test("is asked for the name that it claims, by DNS and nothing else")
  func names() async throws {
    try await withDirectory { directory in try await check(directory) }
  }

  private func check(_ directory: String) async throws {
    let own = try certificates(try authority.node("n", names: ["n"]))
    let node = try await TestNode("n", directory: directory) { $0.certificates = own }
    for (issued, name, isRefused) in [
      (try authority.node("a", names: ["a"]), "a", false), (try authority.node("b", names: ["b", "c"]), "c", false),
      (try authority.node("d", names: ["d"]), "e", true), (try authority.node("f", names: ["*.f.x"]), "g.f.x", true),
      // The subject does not count, nor does a client's certificate.
      (try authority.node("h", names: ["other"]), "h", true), (try authority.client("i"), "i", true),
      (try authority.node("j", names: ["sub.j"]), ".j", true), (try authority.node("k", names: ["K"]), "k", false),
    ] as [(CertificateAuthority.Issued, String, Bool)] {
      #expect(try await refusal(of: issued, as: name, by: node) == isRefused, "\(name): \(node.log.all)")
    }
    await node.stop()
  }
}
