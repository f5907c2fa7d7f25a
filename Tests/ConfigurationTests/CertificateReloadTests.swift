import Cluster
import Glibc
import TLS
import TLSFixtures
import Testing

@testable import NodeSettings

/// Files of certificates that are read again while a node runs: of each that is of no use, what was in force stays in force.
@Suite("Files of certificates, read again", .timeLimit(.minutes(5)))
struct CertificateReloadTests {
  private let authority = TestAuthority()
  private let stranger = TestAuthority(named: "Another authority")
  private let files: CertificateFiles
  private let paths: ClusterTLSFiles
  private let present: ClusterTLSFiles.Loaded

  init() throws {
    files = try CertificateFiles()
    let own = try authority.node("n1", names: ["n1"])
    paths = ClusterTLSFiles(
      certificate: try files.write(own.certificate, to: "n1.pem"), privateKey: try files.write(own.key, to: "n1.key"),
      ca: try files.write(authority.pem, to: "ca.pem"),
      crl: try files.write(try authority.authority.revocationList().pem, to: "crl.pem"))
    present = try paths.load(for: "n1")
  }

  private func use(_ issued: CertificateAuthority.Issued) throws {
    try files.write(issued.certificate, to: "n1.pem")
    try files.write(issued.key, to: "n1.key")
  }

  /// Whether a node that has loaded these files takes a peer for revoked.
  private func revokes(_ serial: String, _ loaded: ClusterTLSFiles.Loaded) -> Bool {
    loaded.revocations?.contains(serial) == true
  }

  private func reload() -> (ClusterTLSFiles.Loaded, problems: [String]) {
    let (loaded, problems) = paths.reload(for: "n1", after: present)
    return (loaded, problems.map { "\($0)" })
  }

  @Test func `a certificate is read however it was saved`() throws {
    let own = try authority.node("n1", names: ["n1"])
    try use(own)
    let latin1Preamble: [UInt8] = [0xE9, 0x0A] + own.certificate
    // OpenSSL does not end a line at a lone CR.
    for bytes in savedForms(of: String(decoding: own.certificate, as: UTF8.self)) + [latin1Preamble]
    where bytes.contains(0x0A) {
      try files.write(bytes, to: "n1.pem")
      #expect(reload().problems == [])
    }
    try files.write(own.certificate.flatMap { [$0, 0] }, to: "n1.pem")
    #expect(reload().problems.contains { $0.contains("UTF-16 without a byte order mark") })
  }

  @Test("take a revocation, whatever is wrong with the node's own certificate or with the authorities")
  func revocation() throws {
    let bad = try authority.node("n2", names: ["n2"])
    try files.write(try authority.authority.revocationList(adding: [bad.serial]).pem, to: "crl.pem")
    let (good, none) = reload()
    #expect(revokes(bad.serial, good) && none.isEmpty && !revokes(bad.serial, present))

    let wrong: [(CertificateAuthority.Issued, String)] = [
      (try authority.node("n1", names: ["n9"]), "expected a certificate for this node, DNS:n1, but it is for DNS:n9"),
      (try authority.node("n1", names: ["n1"], days: -1), "the certificate expired on "),
      (try stranger.node("n1", names: ["n1"]), "peers would reject this node's certificate"),
    ]
    for (issued, reason) in wrong {
      try use(issued)
      let (loaded, problems) = reload()
      #expect(revokes(bad.serial, loaded) && loaded.validity == present.validity)
      #expect(problems.count == 1 && problems[0].hasPrefix("cluster.tls.certificate: \(files.path)/n1.pem: \(reason)"))
    }
    try use(try authority.node("n1", names: ["n1"]))
    for (content, reason) in [
      (stranger.pem, "peers would reject this node's certificate"), ([], "there is no certificate"),
    ] {
      try files.write(content, to: "ca.pem")
      let (loaded, problems) = reload()
      #expect(revokes(bad.serial, loaded))
      #expect(problems.count == 1 && problems[0].hasPrefix("cluster.tls.ca: \(files.path)/ca.pem: \(reason)"))
    }
  }

  @Test("keep the list that is in force when the next cannot be read, is out of date, or is another authority's")
  func lists() async throws {
    for (content, reason) in [
      (Array("nonsense".utf8), "there is no revocation list in it"),
      (try await authority.outdatedList(), "the revocation list is out of date since 2024-02-01 00:00:00Z"),
      (try stranger.authority.revocationList().pem, "peers would reject this node's certificate"),
    ] {
      try files.write(content, to: "crl.pem")
      let (loaded, problems) = reload()
      #expect(loaded.revocations === present.revocations)
      #expect(problems.count == 1 && problems[0].hasPrefix("cluster.tls.crl: \(files.path)/crl.pem: \(reason)"))
    }
    unlink("\(files.path)/crl.pem")
    let (loaded, problems) = reload()
    #expect(loaded.revocations === present.revocations && problems.count == 1 && problems[0].contains("cannot read"))
  }

  @Test("change the authority with the certificates that it signed, all at once")
  func otherAuthority() throws {
    let own = try stranger.node("n1", names: ["n1"])
    try use(own)
    try files.write(stranger.pem, to: "ca.pem")
    try files.write(try stranger.authority.revocationList().pem, to: "crl.pem")
    let (loaded, problems) = reload()
    #expect(problems.isEmpty && loaded.validity.notAfter == own.notAfter)
    #expect(loaded.revocations !== present.revocations)
  }

  @Test("of a start must go together")
  func start() throws {
    try files.write(stranger.pem, to: "ca.pem")
    #expect(throws: TLSFileFailure.self) { try paths.load(for: "n1") }
  }

  @Test("of the API's clients too: a wrong certificate holds back no revocation, and a wrong list changes nothing")
  func clients() async throws {
    let server = try authority.node()
    let client = try authority.client()
    let paths = TLSFiles(
      certificate: try files.write(server.certificate, to: "api.pem"), key: try files.write(server.key, to: "api.key"),
      clientCA: self.paths.ca, clientCRL: self.paths.crl)
    let present = try paths.load()
    try files.write(try authority.authority.revocationList(adding: [client.serial]).pem, to: "crl.pem")
    try files.write([], to: "api.pem")
    let (loaded, problems) = paths.reload(after: present)
    #expect(loaded.revocations?.contains(client.serial) == true && loaded.validity == present.validity)
    #expect(problems.map(\.setting) == ["api.tls.certificate"])
    for name in ["crl.pem", "ca.pem"] {
      let right = try files.read(name)
      try files.write(name == "ca.pem" ? stranger.pem : try stranger.authority.revocationList().pem, to: name)
      let (other, wrong) = paths.reload(after: loaded)
      #expect(other.revocations === loaded.revocations || name == "ca.pem")
      #expect(other.revocations?.contains(client.serial) == true)
      #expect(wrong.map(\.setting).contains(name == "ca.pem" ? "api.tls.client_ca" : "api.tls.client_crl"))
      try files.write(right, to: name)
    }
    try files.write(try await authority.outdatedList(), to: "crl.pem")
    let (next, more) = paths.reload(after: loaded)
    #expect(next.revocations === loaded.revocations)
    #expect(more.map(\.setting).sorted() == ["api.tls.certificate", "api.tls.client_crl"])
  }
}
