import TLSFixtures
import Testing

@testable import NodeSettings

@Suite(.timeLimit(.minutes(5)))
struct CertificateUsageTests {
  @Test func `certificates that would fail every handshake are rejected at start`() async throws {
    let files = try CertificateFiles()
    try await files.issue("root")
    try await files.issue("team", by: "root")
    for (name, usage) in [("server", "serverAuth"), ("client", "clientAuth"), ("both", "serverAuth,clientAuth")] {
      try await files.issue(name, by: "team", usage: usage)
    }
    func problem(_ name: String, ca: String = "team", isCluster: Bool) -> String {
      let (pem, key, ca) = ("\(files.path)/\(name).pem", "\(files.path)/\(name).key", "\(files.path)/\(ca).pem")
      do throws(TLSFileFailure) {
        if isCluster {
          _ = try ClusterTLSFiles(certificate: pem, privateKey: key, ca: ca).load(for: name)
        } else {
          _ = try TLSFiles(certificate: pem, key: key, clientCA: ca).load()
        }
        return ""
      } catch {
        return error.description
      }
    }
    #expect(problem("both", isCluster: true) == "" && problem("server", isCluster: false) == "")
    #expect(problem("server", isCluster: true).contains("does not allow clientAuth"))
    #expect(problem("client", isCluster: true).contains("does not allow serverAuth"))
    #expect(problem("both", ca: "both", isCluster: true).contains("peers would reject"))
    #expect(problem("client", isCluster: false).contains("not a server certificate"))
    #expect(problem("server", ca: "client", isCluster: false).contains("no CA certificate"))
  }
}
