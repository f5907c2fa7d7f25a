import EventLoop
import Glibc
import JSONRPC
import Terminal

/// The saved endpoints and credentials of one cluster.
package struct ClientProfile: Sendable {
  /// The only nodes that receive the profile's credentials.
  package var endpoints: [String]
  /// The API key.
  package var key: Secret?
  /// The trusted CAs, as PEM.
  package var authorities: String?
  /// The absolute paths of a client certificate and its key. They are not copied, because certificates get renewed.
  package var tlsCertificate, tlsKey: String?

  /// Creates a profile without credentials.
  package init(endpoints: [String]) { self.endpoints = endpoints }
}

/// A user's file `profiles.json`, which the Python client reads too.
package struct ClientProfiles: Sendable {
  /// The profiles by name.
  package var profiles: [String: ClientProfile] = [:]
  /// The profile that applies when none is named.
  package var current: String?

  /// Follows the XDG Base Directory Specification.
  package static func directory(_ environment: [String: String]) -> String? {
    if let base = environment["XDG_CONFIG_HOME"], base.hasPrefix("/") { return "\(base)/hero-supervisor" }
    if let home = environment["HOME"], home.hasPrefix("/") { return "\(home)/.config/hero-supervisor" }
    return nil
  }

  /// Reads the file. Without one there are no profiles.
  package init(environment: [String: String]) throws(CommandFailure) {
    guard let path = Self.directory(environment).map({ "\($0)/profiles.json" }), access(path, F_OK) == 0 else { return }
    let json: JSON
    do {
      let (text, warning) = try SecretReference.file(path).read(relativeTo: "/", environment: [:])
      if let warning { StandardStreams.error("warning: \(warning)\n") }
      json = try JSON.parse(Array(text.utf8))
    } catch let error as SecretReference.Failure {
      throw .usage(error.reason)
    } catch {
      // The parser's message could quote a key.
      throw .usage("\(path) is not valid JSON", hints: ["correct the file, or remove it and add the profiles again"])
    }
    func invalid(_ field: String) -> CommandFailure { .usage("\(path) has no valid \(quoted(field))") }
    func text(_ field: String, in object: JSON) throws(CommandFailure) -> String? {
      guard let value = object[field], !value.isNull else { return nil }
      guard let text = value.stringValue else { throw invalid(field) }
      return text
    }
    guard let entries = json["profiles"]?.objectValue else { throw invalid("profiles") }
    current = try text("current", in: json)
    for (name, entry) in entries.members {
      let endpoints = entry["endpoints"]?.arrayValue ?? []
      var profile = ClientProfile(endpoints: endpoints.compactMap(\.stringValue))
      guard !endpoints.isEmpty, profile.endpoints.count == endpoints.count else { throw invalid("endpoints") }
      profile.key = try text("key", in: entry).map { Secret($0) }
      profile.authorities = try text("ca", in: entry)
      profile.tlsCertificate = try text("tls_certificate", in: entry)
      profile.tlsKey = try text("tls_key", in: entry)
      profiles[name] = profile
    }
  }

  /// Returns a profile that must exist.
  @discardableResult
  package func require(_ name: String) throws(CommandFailure) -> ClientProfile {
    guard let profile = profiles[name] else {
      throw .usage("no profile \(quoted(name))", hints: ["`hero-supervisor profile list` shows the existing profiles"])
    }
    return profile
  }

  /// Reads, changes and replaces the file, with mode 0600. Concurrent changes take turns.
  package static func change(environment: [String: String], _ body: (inout ClientProfiles) throws -> Void) throws {
    guard let directory = directory(environment) else {
      throw CommandFailure.usage("profiles need an absolute path in HOME or XDG_CONFIG_HOME")
    }
    do throws(FileBytes.Failure) { try DataDirectory.prepare(directory) } catch {
      throw CommandFailure.failed("cannot use the directory \(error.path): \(error.reason)")
    }
    let lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard lock >= 0 else { throw CommandFailure.failed("cannot open \(directory): \(errorText(errno))") }
    defer { close(lock) }
    // NFS cannot lock a directory. The file is still replaced atomically there.
    flock(lock, LOCK_EX)
    var profiles = try ClientProfiles(environment: environment)
    try body(&profiles)
    let path = "\(directory)/profiles.json"
    do throws(UVError) { try DurableFile.write(Array(profiles.json.pretty().utf8), to: path) } catch {
      throw CommandFailure.failed("cannot write \(path): \(error.message)")
    }
  }

  private var json: JSON {
    var entries = JSONObject()
    for (name, profile) in profiles.sorted(by: { $0.key < $1.key }) {
      var entry: JSONObject = ["endpoints": .array(profile.endpoints.map(JSON.string))]
      entry["key"] = profile.key.map { .string($0.reveal()) }
      entry["ca"] = profile.authorities.map(JSON.string)
      entry["tls_certificate"] = profile.tlsCertificate.map(JSON.string)
      entry["tls_key"] = profile.tlsKey.map(JSON.string)
      entries[name] = .object(entry)
    }
    return ["current": current.map(JSON.string) ?? .null, "profiles": .object(entries)]
  }
}
