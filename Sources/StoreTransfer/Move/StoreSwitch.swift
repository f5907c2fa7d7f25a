import EventLoop
import Glibc
import JSONRPC
import NodeSettings
import Terminal

/// Changes a node's files so that it starts with PostgreSQL. All functions block.
struct StoreSwitch: Sendable {
  let configuration: NodeConfiguration
  let sqlite: String
  var leaseSeconds: Double?

  /// Where the SQLite file stays afterwards.
  var keptPath: String { "\(sqlite).before-postgres" }
  private static let suffixes = ["", "-wal", "-shm"]
  private var directory: String { configuration.dataDirectory }
  private static let urlFile = ClusterCredentials.Part.postgresURL.rawValue

  /// Throws unless `perform` can be expected to succeed and to take effect.
  func check() throws(CommandFailure) {
    guard processEnvironment()["HERO_STORE_SQLITE_PATH", default: ""].isEmpty else {
      throw .failed("HERO_STORE_SQLITE_PATH would override the new store; set store.sqlite.path in the file instead")
    }
    for path in Self.suffixes.map({ keptPath + $0 }) where DataDirectory.exists(path) {
      throw .failed("\(path) is in the way; delete it or move it away")
    }
    try ConfigurationFile(of: configuration).requireReplaceable()
  }

  /// It can be repeated after any interruption.
  func perform(to url: Secret) throws(CommandFailure) {
    try write(Array("\(url.reveal())\n".utf8), as: Self.urlFile)
    MoveCrashPoint.urlWritten.pass()
    try ConfigurationFile(of: configuration).change { sections(replacing: $0, in: $1, url) }
    try updateRecoveryFile(url)
    MoveCrashPoint.configured.pass()
    for suffix in Self.suffixes {
      guard rename(sqlite + suffix, keptPath + suffix) == 0 || errno == ENOENT else {
        throw .failed("cannot rename \(sqlite + suffix): \(errorText(errno))")
      }
      MoveCrashPoint.renamed.pass()
    }
    unlink("\(sqlite).reserve")
  }

  private func sections(replacing settings: JSON, in fileDirectory: String, _ url: Secret) -> JSONObject {
    var sections: JSONObject = [:]
    let present = settings["store"]?["postgres"]?["url"]?.stringValue.flatMap {
      try? SecretReference($0).resolve(relativeTo: fileDirectory, environment: processEnvironment())
    }
    if present?.secrets.first != url {
      let isOwnFile = configuration.file.map(DataDirectory.absolute) == DataDirectory.configuration(in: directory)
      let path = isOwnFile || configuration.file == nil ? Self.urlFile : "\(directory)/\(Self.urlFile)"
      var postgres: JSONObject = ["url": .string("file:\(path)")]
      if let leaseSeconds { postgres["lease_seconds"] = .double(leaseSeconds) }
      sections["store"] = ["postgres": .object(postgres)]
    }
    // Outside the data directory, the file was hidden from confined jobs only as the configured store.
    var jobs = settings["jobs"]?.objectValue ?? [:]
    let hidden = jobs["private_paths"]?.strings ?? []
    let isInside = sqlite.hasPrefix("\(directory)/") && !sqlite.split(separator: "/").contains("..")
    if !isInside, !hidden.contains(keptPath) {
      jobs["private_paths"] = JSON(strings: hidden + Self.suffixes.map { keptPath + $0 })
      sections["jobs"] = .object(jobs)
    }
    return sections
  }

  /// A cluster that is rebuilt from the file must find its database.
  private func updateRecoveryFile(_ url: Secret) throws(CommandFailure) {
    let name = "recovery.json"
    guard let bytes = try? FileBytes.read("\(directory)/\(name)").bytes,
      var file = (try? JSON.parse(bytes))?.objectValue, var credentials = file["credentials"]?.objectValue
    else { return }
    credentials[Self.urlFile] = .string(url.reveal())
    file["credentials"] = .object(credentials)
    if let leaseSeconds { file["lease_seconds"] = .double(leaseSeconds) }
    try write(Array(JSON.object(file).pretty().utf8), as: name)
  }

  private func write(_ bytes: [UInt8], as name: String) throws(CommandFailure) {
    do throws(UVError) { try DurableFile.write(bytes, to: "\(directory)/\(name)") } catch {
      throw .failed("cannot write \(directory)/\(name): \(error.message)")
    }
  }
}
