import EventLoop
import ExactText
import JSONRPC
import NodeSettings
import Supervisor
import TLS
import Terminal

/// A node that is about to be set up: turns its flags and its cluster's credentials into files.
struct NodePlan {
  static let certificateFile = "node.pem"
  static let keyFile = "node.key"
  static let recoveryFile = "recovery.json"

  /// The name, directory, addresses and store that the flags select.
  var node: NodeConfiguration
  /// The configuration of an adopted node.
  let keptSettings: JSONObject?
  /// Whether the operator has chosen each listen address.
  let isAPIChosen, isClusterChosen: Bool
  /// The value of `jobs.confine`; `nil` leaves it unset.
  var confinement: Bool?
  var confines: Bool { confinement == true }

  /// Whether the data directory is that of the packaged service.
  var isService: Bool { node.dataDirectory == DataDirectory.standard(environment: [:], isRoot: true) }

  /// The isolation that the node will report. Read it as the owner of the data directory.
  var isolation: NodeIsolation {
    let level: Isolation = !confines ? .unconfined : isService ? .confined : .ofConfinement
    return NodeIsolation(node: node.nodeName, executors: [.shell: level, .python: level])
  }

  /// The first lines of the report for people.
  var heading: String {
    "Set up \(node.nodeName) in \(node.dataDirectory), with its API at https://\(apiAddress).\n"
      + (confines ? "Jobs are confined (jobs.confine): they cannot open the node's keys or use sudo.\n" : "")
  }

  /// The connection string of `--postgres`.
  var postgresURL: Secret? { if case .postgres(let postgres) = node.store { postgres.url } else { nil } }
  var apiAddress: HostPort { node.apiAddress(port: node.api.listen.port) }

  /// What `--json` prints about the node.
  var summary: JSONObject {
    [
      "node": .string(node.nodeName.rawValue), "data_directory": .string(node.dataDirectory),
      "api": .string("https://\(apiAddress)"), "confine": .bool(confines),
    ]
  }

  /// Writes the credentials, a new certificate and finally the configuration, and checks that a node can load them.
  func install(_ credentials: ClusterCredentials, seeds: [String], in directory: NewDataDirectory) throws {
    for (part, text) in credentials.parts {
      try directory.write(Array("\(trimmed(text.reveal()))\n".utf8), as: part.rawValue)
    }
    let issued: (chain: [UInt8], key: [UInt8])
    do throws(CertificateAuthority.Refusal) {
      issued = try credentials.authority.issue(member: node.nodeName.rawValue, hosts: node.certifiedHosts + otherHosts)
    } catch {
      throw CommandFailure.usage("cannot issue this node's certificate: \(error)")
    }
    try directory.write(issued.key, as: Self.keyFile)
    try directory.write(issued.chain, as: Self.certificateFile)
    try directory.write(Array(settings(credentials, seeds: seeds).pretty().utf8), as: DataDirectory.configurationFile)
    let loader = ConfigurationLoader(
      file: DataDirectory.configuration(in: node.dataDirectory), environment: processEnvironment(),
      appliesEnvironment: false, dataDirectory: node.dataDirectory)
    do throws(ConfigurationError) { _ = try loader.load() } catch { throw CommandFailure(error) }
  }

  /// Further hosts by which clients may reach this machine.
  private var otherHosts: [String] {
    let isWildcard = (try? node.api.listen.socketAddress.isUnspecified) ?? false
    let interfaces = isWildcard ? SocketAddress.ofInterfaces.filter { !$0.isLinkLocal }.map(\.host) : []
    return (["localhost", "127.0.0.1", "::1", hostName() ?? ""] + interfaces).filter(CertificateAuthority.canName)
  }

  private func settings(_ credentials: ClusterCredentials, seeds: [String]) -> JSON {
    func path(_ part: ClusterCredentials.Part) -> JSON { .string(part.rawValue) }
    func secret(_ part: ClusterCredentials.Part) -> JSON { .string("file:\(part.rawValue)") }
    let (certificate, key) = (JSON.string(Self.certificateFile), JSON.string(Self.keyFile))
    var cluster: JSONObject = ["name": .string(credentials.name), "listen": .string("\(node.cluster.listen)")]
    if let advertise = node.cluster.advertise { cluster["advertise"] = .string("\(advertise)") }
    cluster["seeds"] = .array(seeds.map(JSON.string))
    cluster["keys"] = [secret(.clusterKeys)]
    cluster["tls"] = [
      "certificate": certificate, "private_key": key, "ca": path(.authority), "ca_key": path(.authorityKey),
    ]
    var settings: JSONObject = ["node_name": .string(node.nodeName.rawValue), "cluster": .object(cluster)]
    settings["api"] = ["listen": .string("\(node.api.listen)"), "tls": ["certificate": certificate, "key": key]]
    settings["auth"] = ["admin_secrets": [secret(.adminKeys)]]
    if credentials.parts[.secretKeys] != nil { settings["secrets"] = ["keys": [secret(.secretKeys)]] }
    if credentials.parts[.postgresURL] != nil {
      var postgres: JSONObject = ["url": secret(.postgresURL)]
      if let seconds = credentials.leaseSeconds { postgres["lease_seconds"] = .double(seconds) }
      settings["store"] = ["postgres": .object(postgres)]
    }
    if let confinement { settings["jobs"] = ["confine": .bool(confinement)] }
    if let keptSettings { return Self.merged(.object(settings), over: .object(keptSettings)) }
    settings["runners"] = [["name": "default", "workers": "cluster"]]
    return .object(settings)
  }

  private static func merged(_ new: JSON, over old: JSON?) -> JSON {
    guard let changes = new.objectValue, var object = old?.objectValue else { return new }
    for (key, value) in changes.members { object[key] = merged(value, over: object[key]) }
    return .object(object)
  }
}
