import ArgumentParser
import EventLoop
import ExactText
import JSONRPC
import NodeSettings
import TLS
import Terminal

/// `hero-supervisor cluster certs …`: manages a private certificate authority, without contacting a node.
struct ClusterCerts: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "certs", abstract: "Create a certificate authority, and certificates for nodes and clients.",
    discussion: """
      All files are PEM. Use ca.pem for api.tls.client_ca, cluster.tls.ca and
      --ca-file; revoked.pem for api.tls.client_crl and cluster.tls.crl; NAME.pem and
      NAME.key for api.tls.certificate and api.tls.key, or cluster.tls.certificate
      and cluster.tls.private_key.

      Keep the CA directory on a separate machine: anyone who can read ca.key can
      impersonate any node or client.

      EXAMPLES
        hero-supervisor cluster certs init --out authority
        hero-supervisor cluster certs issue node-1 --authority authority \\
            --dns node-1.example --ip 10.0.0.1
        hero-supervisor cluster certs issue deployer --authority authority
        hero-supervisor cluster certs revoke deployer --authority authority
      """,
    subcommands: [ClusterCertsInit.self, ClusterCertsIssue.self, ClusterCertsRevoke.self])

  /// Validates `--days`.
  static func check(days: Int) throws(ValidationError) {
    guard (1...36_500).contains(days) else {
      throw ValidationError("--days must be a number from 1 to 36500, got \(days)")
    }
  }
}

struct ClusterCertsInit: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "init", abstract: "Create a certificate authority.",
    discussion: """
      Writes ca.pem (its certificate), ca.key (its key, mode 0600) and revoked.pem
      (its revocation list, empty). Keys are ECDSA on P-256.

      EXAMPLES
        hero-supervisor cluster certs init --out /root/authority
        hero-supervisor cluster certs init --out authority --days 1825
      """)

  @Option(
    help: ArgumentHelp("The CA directory; created if missing.", valueName: "directory"),
    completion: .directory)
  var out: String

  @Option(help: ArgumentHelp("The CA's display name. (default: Hero Supervisor authority, plus random digits)"))
  var name: String?

  @Option(help: ArgumentHelp("The validity period in days.")) var days = 3650

  @Flag(help: "Print JSON.") var json = false

  func validate() throws {
    try ClusterCerts.check(days: days)
    if let name, !(1...64).contains(name.utf8.count) {
      throw ValidationError("--name must be 1-64 bytes long, got \(name.utf8.count)")
    }
  }

  func run() throws {
    let directory = AuthorityDirectory(path: out)
    // Keep authority names unique, because a certificate's issuer is looked up by name.
    let digits = [UInt8].random(count: 4).hexadecimal
    let authority = try directory.create(named: name ?? "Hero Supervisor authority \(digits)", days: days)
    let expiry = CertificateValidity.date(authority.notAfter)
    if json {
      return StandardStreams.out(json: [
        "certificate": .string(directory.certificatePath), "revocations": .string(directory.revocationsPath),
        "expires": .string(expiry),
      ])
    }
    StandardStreams.out("created a CA in \(out), valid until \(expiry)\n")
  }
}

struct ClusterCertsIssue: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "issue", abstract: "Issue a certificate for a node or a client.",
    discussion: """
      With --dns or --ip, issues a node certificate that is valid for those names and
      addresses; otherwise a client certificate. For cluster.tls, one --dns must be
      the node's name. Writes NAME.pem and NAME.key (mode 0600). A node reloads the
      files on SIGHUP.

      EXAMPLES
        hero-supervisor cluster certs issue node-1 --authority authority \\
            --dns node-1.example --dns localhost --ip 10.0.0.1 --ip 127.0.0.1
        hero-supervisor cluster certs issue deployer --authority authority \\
            --out . --days 90
        hero-supervisor cluster certs issue node-1 --authority authority \\
            --dns node-1.example --replace
      """)

  @Argument(help: "The name of the node or client, and of the files.") var name: String

  @Option(
    help: ArgumentHelp("The CA directory.", valueName: "directory"), completion: .directory)
  var authority: String

  @Option(help: ArgumentHelp("A DNS name of the node; may be repeated.", valueName: "name"))
  var dns: [String] = []

  @Option(help: ArgumentHelp("An IP address of the node; may be repeated.", valueName: "address"))
  var ip: [String] = []

  @Option(
    help: ArgumentHelp("The output directory; created if missing. (default: the CA directory)", valueName: "directory"),
    completion: .directory)
  var out: String?

  // The default stays below 398 days, the longest validity that some TLS clients accept.
  @Option(help: ArgumentHelp("The validity period in days, limited to that of the CA.")) var days = 397

  @Flag(help: "Replace the files of an earlier certificate.") var replace = false

  @Flag(help: "Print JSON.") var json = false

  func validate() throws {
    try ClusterCerts.check(days: days)
    guard AuthorityDirectory.isName(name) else {
      throw ValidationError(
        "NAME must be 1 to 64 letters, digits, '.', '-' or '_', begin with a letter or digit, and be none of ca, "
          + "revoked and issued")
    }
    for address in ip where (try? SocketAddress(host: address, port: 0)) == nil {
      throw ValidationError("--ip must be a numeric address, got \(quoted(address))")
    }
  }

  func run() throws {
    let purpose: CertificateAuthority.Purpose =
      dns.isEmpty && ip.isEmpty ? .client : .node(names: dns, addresses: ip)
    let issue = try AuthorityDirectory(path: authority).issue(
      name, for: purpose, days: days, to: out ?? authority, replaces: replace)
    let expiry = CertificateValidity.date(issue.notAfter)
    if json {
      return StandardStreams.out(json: [
        "certificate": .string(issue.certificatePath), "key": .string(issue.keyPath), "serial": .string(issue.serial),
        "expires": .string(expiry),
      ])
    }
    let whose = purpose == .client ? "the client" : "the node"
    StandardStreams.out(
      "wrote \(issue.certificatePath) and \(issue.keyPath) for \(whose) \(name), valid until \(expiry)\n")
  }
}

struct ClusterCertsRevoke: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "revoke", abstract: "Revoke the certificates of a node or a client.",
    discussion: """
      Adds all certificates issued for NAME so far to revoked.pem; later ones are not
      affected. Copy the file to each node's api.tls.client_crl or cluster.tls.crl
      and send the node SIGHUP. It then refuses new connections with a revoked
      certificate, and closes peer links that use one.

      EXAMPLES
        hero-supervisor cluster certs revoke deployer --authority authority
      """)

  @Argument(help: "The name of the node or client.") var name: String

  @Option(
    help: ArgumentHelp("The CA directory.", valueName: "directory"), completion: .directory)
  var authority: String

  @Flag(help: "Print JSON.") var json = false

  func run() throws {
    let directory = AuthorityDirectory(path: authority)
    let (all, new) = try directory.revoke(name)
    if json {
      return StandardStreams.out(json: [
        "revocations": .string(directory.revocationsPath), "certificates": .int(Int64(all)), "new": .int(Int64(new)),
      ])
    }
    let count = all == 1 ? "the certificate" : "all \(all) certificates"
    StandardStreams.out("revoked \(count) of \(name) in \(directory.revocationsPath)\n")
  }
}
