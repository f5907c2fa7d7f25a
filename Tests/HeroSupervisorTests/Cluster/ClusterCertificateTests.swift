import Foundation
import TLS
import TLSFixtures
import TestKit
import Testing

/// Peer links by certificates of an authority of the operator's, with real processes.
@Suite("Peer links by certificates", .serialized, .timeLimit(.minutes(5)))
struct ClusterCertificateTests {
  private let directory = TemporaryDirectory()
  private var authority: String { "\(directory.path)/authority" }

  private func certs(_ arguments: String...) async throws {
    let tool = try CommandLineTool(["cluster", "certs"] + arguments)
    try tool.start()
    let outcome = await tool.outcome()
    try #require(outcome.status == 0, "\(outcome)")
  }

  private func environment(_ name: String, of authority: String) -> [String] {
    [
      "HERO_CLUSTER_TLS_CERTIFICATE=\(authority)/\(name).pem", "HERO_CLUSTER_TLS_PRIVATE_KEY=\(authority)/\(name).key",
      "HERO_CLUSTER_TLS_CA=\(authority)/ca.pem", "HERO_CLUSTER_TLS_CRL=\(authority)/revoked.pem",
    ]
  }

  /// Has the authority's list be one that is out of date.
  private func expireList() async throws {
    func read(_ name: String) throws -> [UInt8] { Array(try Data(contentsOf: URL(filePath: "\(authority)/\(name)"))) }
    let made = TestAuthority(try CertificateAuthority(certificate: try read("ca.pem"), key: try read("ca.key")))
    try Data(try await made.outdatedList()).write(to: URL(filePath: "\(authority)/revoked.pem"))
  }

  /// Speaks TLS to a cluster's port.
  private func client(_ port: String, _ arguments: String...) async throws -> String {
    let base = ["s_client", "-connect", port, "-alpn", "hero-peer/2", "-CAfile", "\(authority)/ca.pem", "-brief"]
    // It stays open for as long as there is input, and hears of a refusal after its own handshake.
    let words = (["openssl"] + base + arguments).map { "'\($0)'" }.joined(separator: " ")
    return try await Program.run("sh", ["-c", "sleep 1 | \(words)"]).output
  }

  @Test("are for members of the authority only, and end at once with what it takes back")
  func life() async throws {
    try await certs("init", "--out", authority)
    for name in ["n1", "n2"] { try await certs("issue", name, "--authority", authority, "--dns", name) }
    try await certs("issue", "deployer", "--authority", authority)
    let other = "\(directory.path)/other"
    try await certs("init", "--out", other)
    try await certs("issue", "n2", "--authority", other, "--dns", "n2")
    try await ClusterScene.run { scene async throws in
      for name in ["n1", "n2"] { try await scene.start(name, environment: environment(name, of: authority)) }
      for name in ["n1", "n2"] { try await scene.sees(name, ["n1": "alive", "n2": "alive"]) }
      try await scene.register("r", at: "n2")
      #expect(try await scene.run("one", on: "r", "echo $HERO_NODE", at: "n1") == ["success": "n2\n"])
      #expect(await scene.log("n1").contains("peer links authenticate with certificates"))
      let endpoint = try #require(await scene.log("n1").firstMatch(of: /api=(http:\/\/[0-9.:]+)/)).1
      let script =
        "curl -s -H 'Authorization: Bearer \(scene.secret)' \(endpoint)/metrics | grep ^hero_cluster_certificate_exp"
      let metric = try await scene.run("metrics", on: "r", script, at: "n1")
      #expect(metric["success"]?.stringValue?.contains("_timestamp_seconds ") == true, "\(metric)")

      let log = await scene.log("n1")
      let port = String(try #require(log.firstMatch(of: /cluster port open.* listen=([0-9.:]+)/)).1)
      let member = ["-cert", "\(authority)/n2.pem", "-key", "\(authority)/n2.key"]
      let welcome = try await client(port, member[0], member[1], member[2], member[3])
      #expect(welcome.contains("TLSv1.3") && welcome.contains("Verification: OK"), "\(welcome)")
      #expect(!welcome.contains("alert"), "\(welcome)")
      // In TLS 1.3 the refusal follows the handshake, so these wait for the node to close the connection.
      let anonymous = try await client(port, "-ign_eof")
      #expect(anonymous.contains("alert"), "\(anonymous)")
      let foreign = try await client(port, "-ign_eof", "-cert", "\(other)/n2.pem", "-key", "\(other)/n2.key")
      #expect(foreign.contains("alert"), "\(foreign)")
      let old = try await client(port, "-tls1_2", member[0], member[1], member[2], member[3])
      #expect(old.contains("alert") && !old.contains("CONNECTION ESTABLISHED"), "\(old)")
      #expect(await scene.log("n1").contains("a connection was refused"))

      // A key of the ring alone is not enough any more.
      let count = await scene.log("n1").matches(of: /a connection was refused/).count
      try await scene.start("n3", wait: false)
      try await scene.eventually("n1 refuses a node without a certificate") {
        await scene.log("n1").matches(of: /a connection was refused/).count > count
      }
      #expect(await !scene.log("n1").contains("peer=n3"))
      await scene.kill("n3")

      // A list that is out of date is not taken: with it nobody would be believed, and every link would end.
      let list = try Data(contentsOf: URL(filePath: "\(authority)/revoked.pem"))
      try await expireList()
      kill(await scene.pid("n1"), SIGHUP)
      try await scene.eventually("the list is refused") {
        await scene.log("n1").contains(/contents stay in use.*cluster.tls.crl.*the revocation list is out of date/)
      }
      #expect(try await scene.run("still", on: "r", "echo $HERO_NODE", at: "n1") == ["success": "n2\n"])
      #expect(await !scene.log("n1").contains("a peer link broke"))
      let ready = try await Program.run("curl", ["-s", "\(endpoint)/ready"]).output
      #expect(ready.contains("failed to reload, see the log: cluster.tls.crl"), "\(ready)")
      try list.write(to: URL(filePath: "\(authority)/revoked.pem"))

      // A mistake with the node's own certificate does not hold it back.
      try await certs("revoke", "n2", "--authority", authority)
      let own = try Data(contentsOf: URL(filePath: "\(authority)/n1.pem"))
      try Data().write(to: URL(filePath: "\(authority)/n1.pem"))
      kill(await scene.pid("n1"), SIGHUP)
      try await scene.eventually("the link of a revoked certificate ends") {
        await scene.log("n1").contains(/a peer link broke.*peer=n2.*its certificate was revoked/)
      }
      try await scene.eventually("it is refused afterwards") {
        await scene.log("n1").contains(/a connection was refused.*its certificate was revoked/)
      }
      #expect(
        await scene.log("n1").contains(/contents stay in use.*cluster.tls.certificate.*there is no certificate in it/))
      try own.write(to: URL(filePath: "\(authority)/n1.pem"))
      try await certs("issue", "n2", "--authority", authority, "--dns", "n2", "--replace")
      kill(await scene.pid("n2"), SIGHUP)
      try await scene.eventually("a new certificate makes a link again") {
        let result = try? await scene.run("two-\(UInt64.random(in: 0 ... .max))", on: "r", "echo $HERO_NODE", at: "n1")
        return result == ["success": "n2\n"]
      }
    }
  }

  @Test("are refused to a node whose certificate is for another name")
  func otherName() async throws {
    try await certs("init", "--out", authority)
    try await certs("issue", "n2", "--authority", authority, "--dns", "n2")
    try await ClusterScene.run { scene async throws in
      try await scene.start("n1", wait: false, environment: environment("n2", of: authority))
      let end = await scene.ended("n1")
      #expect(end.code == 2, "\(end)")
      #expect(end.log.contains("cluster.tls.certificate: "), "\(end)")
      #expect(end.log.contains("expected a certificate for this node, DNS:n1, but it is for DNS:n2"), "\(end)")
    }
  }
}
