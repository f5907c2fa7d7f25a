import ExactText
import JSONRPC
import PostgresJobStore
import SupervisorAPI
import TLS

/// What all members of a cluster share. `cluster.join` delivers it, and the recovery file holds it.
package struct ClusterCredentials: Sendable {
  /// One credential. Its raw value is its name in JSON and its file in the data directory.
  ///
  /// A part that is added later must be optional, since existing recovery files lack it.
  package enum Part: String, CaseIterable, Sendable {
    case authority = "ca.pem"
    case authorityKey = "ca.key"
    case clusterKeys = "cluster.keys"
    case adminKeys = "admin.secret"
    case postgresURL = "postgres.url"
    case secretKeys = "secrets.keys"

    fileprivate static let required: [Part] = [.authority, .authorityKey, .clusterKeys, .adminKeys]
  }

  /// Why credentials cannot be used. It never quotes them.
  package struct Invalid: Error, CustomStringConvertible {
    package let description: String
  }

  private static let format: Int64 = 1
  /// Nothing renews the CA, so it has to outlast the cluster.
  private static let authorityDays = 30 * 365

  /// The value of `cluster.name`.
  package let name: String
  package let authority: CertificateAuthority
  /// The text of each file.
  package var parts: [Part: Secret]
  /// The value of `store.postgres.lease_seconds`; `nil` for the default. Releases before 0.6.0 ignore it.
  package var leaseSeconds: Double?

  /// Generates the credentials of a new cluster.
  package init(generatingFor name: String) {
    let authority = CertificateAuthority(
      named: "Hero Supervisor CA \(Authenticator.makeSecret().prefix(8))", days: Self.authorityDays)
    self.init(
      name, authority, clusterKeys: [ClusterKey.random().reveal()], adminKeys: [Secret(Authenticator.makeSecret())])
    parts[.secretKeys] = Secret(ClusterKey.random().revealHexadecimal())
  }

  /// Reads a node's credentials from their files, where they may have been rotated since its start. Blocking.
  package init(of node: NodeConfiguration, authority: CertificateAuthority) throws {
    let environment = processEnvironment()
    let keys = try ClusterKeys.load(node.cluster.keys.references, environment: environment).keys
    self.init(node.cluster.options.cluster, authority, clusterKeys: keys.reveal(), adminKeys: node.auth.adminSecrets)
    let secretKeys = try node.loadSecretKeys().keys
    if !secretKeys.isEmpty { parts[.secretKeys] = Secret(secretKeys.map(\.hexadecimal).joined(separator: "\n")) }
    guard case .postgres(let postgres) = node.store else { return }
    keepLease(of: node)
    do throws(SecretReference.Failure) {
      parts[.postgresURL] = try postgres.source.resolve(relativeTo: "/", environment: environment).secrets[0]
    } catch {
      throw Invalid(description: error.reason)
    }
  }

  /// Takes a node's lease, unless it is the default.
  package mutating func keepLease(of node: NodeConfiguration) {
    guard case .postgres(let postgres) = node.store else { return }
    let standard = PostgresJobStore.Options(url: "", node: node.nodeName, instance: "").lease
    if postgres.options.lease != standard { leaseSeconds = postgres.options.lease / .seconds(1) }
  }

  private init(_ name: String, _ authority: CertificateAuthority, clusterKeys: [[UInt8]], adminKeys: [Secret]) {
    self.name = name
    self.authority = authority
    parts = [
      .authority: Secret(String(decoding: authority.certificatePEM, as: UTF8.self)),
      .authorityKey: Secret(String(decoding: authority.keyPEM, as: UTF8.self)),
      .clusterKeys: Secret(clusterKeys.map(\.hexadecimal).joined(separator: "\n")),
      .adminKeys: Secret(adminKeys.map { $0.reveal() }.joined(separator: "\n")),
    ]
  }

  /// Decodes the result of `reveal()`. An unknown part is an error, because a node without it would misbehave.
  package init(_ json: JSON) throws(Invalid) {
    guard let format = json["format"]?.intValue, let name = json["name"]?.stringValue,
      let members = json["credentials"]?.objectValue?.members
    else { throw Invalid(description: #"expected an object with "format", "name" and "credentials""#) }
    guard format == Self.format else { throw Invalid(description: "format \(format) needs a newer hero-supervisor") }
    var parts: [Part: Secret] = [:]
    for (key, value) in members {
      guard let part = Part(rawValue: key) else {
        throw Invalid(description: "the credential \"\(key)\" needs a newer hero-supervisor")
      }
      guard let text = value.stringValue else {
        throw Invalid(description: "the credential \"\(key)\" is not a string")
      }
      parts[part] = Secret(text)
    }
    if let missing = Part.required.first(where: { parts[$0] == nil }) {
      throw Invalid(description: "the credential \"\(missing.rawValue)\" is missing")
    }
    func bytes(_ part: Part) -> [UInt8] { Array((parts[part]?.reveal() ?? "").utf8) }
    do throws(InvalidPEM) {
      authority = try CertificateAuthority(certificate: bytes(.authority), key: bytes(.authorityKey))
    } catch {
      throw Invalid(description: "the CA is damaged: \(error.reason)")
    }
    self.name = name
    self.parts = parts
    leaseSeconds = json["lease_seconds"]?.doubleValue
    if leaseSeconds == nil, json["lease_seconds"]?.isNull == false {
      throw Invalid(description: #""lease_seconds" is not a number"#)
    }
  }

  /// Returns everything in plain text.
  package func reveal() -> JSON {
    let members = Part.allCases.compactMap { part in
      parts[part].map { (key: part.rawValue, value: JSON.string($0.reveal())) }
    }
    var object: JSONObject = [
      "format": .int(Self.format), "name": .string(name), "credentials": .object(JSONObject(members: members)),
    ]
    if let leaseSeconds { object["lease_seconds"] = .double(leaseSeconds) }
    return .object(object)
  }
}
