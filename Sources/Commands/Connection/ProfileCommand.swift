import ArgumentParser
import JSONRPC
import NodeSettings
import SupervisorClient
import TLS
import Terminal

/// `hero-supervisor profile …`: saved endpoints and credentials. These commands call no node.
struct ProfileCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "profile", abstract: "Save the endpoints, CA and API key of a cluster.",
    discussion: """
      Profiles are stored in ~/.config/hero-supervisor/profiles.json with mode 0600.
      Flags and environment variables, including HERO_DATA_DIR, override the current
      profile. A profile's key is sent only to its own endpoints.

      EXAMPLES
        hero-supervisor profile add prod --endpoint https://n1:8082 --secret-file key
        hero-supervisor profile use prod
        hero-supervisor job list --profile staging
      """,
    subcommands: [ProfileAdd.self, ProfileUse.self, ProfileList.self, ProfileShow.self, ProfileRemove.self])
}

struct ProfileAdd: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add", abstract: "Save a profile.",
    discussion: """
      The API key and the CA are copied into the profile. A client certificate and
      its key are saved as paths.

      EXAMPLES
        hero-supervisor profile add prod --endpoint https://n1:8082 --secret-file key
      """)

  @Argument(help: "The profile's name: letters, digits, '.', '_' and '-'.") var name: String

  @Option(help: ArgumentHelp("HOST:PORT, https://HOST:PORT or unix:PATH; may be repeated.", valueName: "node"))
  var endpoint: [String]

  @Option(
    help: ArgumentHelp("The API key; - for standard input. (default: $HERO_SECRET, or none)", valueName: "file"),
    completion: .file())
  var secretFile: String?

  @Option(
    help: ArgumentHelp("The CAs to trust, as PEM. (default: $HERO_CA_FILE, or the system's)", valueName: "file"),
    completion: .file())
  var caFile: String?

  @Option(help: ArgumentHelp("The client certificate for mutual TLS, as PEM.", valueName: "file"), completion: .file())
  var tlsCertificate: String?

  @Option(help: ArgumentHelp("The client certificate's private key, as PEM.", valueName: "file"), completion: .file())
  var tlsKey: String?

  @Flag(help: "Replace a profile of the same name.") var force = false

  func run() throws {
    guard (1...64).contains(name.utf8.count),
      name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) })
    else {
      throw CommandFailure.usage("the name \(quoted(name)) must have 1 to 64 letters, digits, '.', '_' or '-'")
    }
    let environment = processEnvironment()
    let profile = try checkedProfile(environment)
    var former: ClientProfile?
    try ClientProfiles.change(environment: environment) { saved in
      guard force || saved.profiles[name] == nil else {
        throw CommandFailure.usage("profile \(name) already exists", hints: ["--force replaces it"])
      }
      former = saved.profiles.updateValue(profile, forKey: name)
    }
    UpdateReport("profile \(name)").print(from: former.map(Self.settings), to: Self.settings(profile))
    StandardStreams.out("added \(name)\n")
  }

  private static func settings(_ profile: ClientProfile) -> JSON {
    var object: JSONObject = ["endpoints": .array(profile.endpoints.map(JSON.string))]
    let texts = [
      ("key", profile.key?.reveal()), ("ca", profile.authorities), ("tls_certificate", profile.tlsCertificate),
      ("tls_key", profile.tlsKey),
    ]
    for case (let field, let text?) in texts { object[field] = .string(text) }
    return .object(object)
  }

  private func checkedProfile(_ environment: [String: String]) throws -> ClientProfile {
    var endpoints: [Endpoint] = []
    for text in endpoint {
      do throws(EndpointError) { endpoints.append(try Endpoint(parsing: text)) } catch {
        throw CommandFailure.usage("\(error)")
      }
    }
    let isSecure = endpoints.contains(where: \.isSecure)
    guard isSecure || (caFile ?? tlsCertificate ?? tlsKey) == nil else {
      throw CommandFailure.usage("--ca-file, --tls-certificate and --tls-key need an https:// endpoint")
    }
    var profile = ClientProfile(
      endpoints: zip(endpoint, endpoints).map { text, parsed in
        parsed.socket.map { "unix:\(DataDirectory.absolute($0))" } ?? text
      })
    var options = try ClientOptions.parse([])
    options.secretFile = secretFile == "-" ? "/dev/stdin" : secretFile
    (options.tlsCertificate, options.tlsKey) = (tlsCertificate, tlsKey)
    _ = try options.tls([:], endpoints)
    profile.key = try options.givenSecret(environment)
    profile.tlsCertificate = tlsCertificate.map(DataDirectory.absolute)
    profile.tlsKey = tlsKey.map(DataDirectory.absolute)
    if isSecure,
      let file = try ClientOptions.NamedFile(caFile, option: "--ca-file", variable: "HERO_CA_FILE", environment)
    {
      do throws(InvalidPEM) { _ = try TrustedAuthorities(pem: file.bytes) } catch {
        throw CommandFailure.usage("\(file.errorPrefix): \(error.reason)")
      }
      // Python accepts only ASCII. Anything else is a byte order mark or part of a comment.
      profile.authorities = String(decoding: file.bytes.filter { $0 < 0x80 }, as: UTF8.self)
    }
    return profile
  }
}

struct ProfileUse: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "use", abstract: "Select the profile that commands use by default.",
    discussion: """
      EXAMPLES
        hero-supervisor profile use prod
        hero-supervisor profile use --none
      """)

  @Argument(help: "The profile's name.", completion: .profileName) var name: String?
  @Flag(name: .customLong("none"), help: "Select no profile, so that commands call the local node.") var clears = false

  func validate() throws {
    if (name != nil) == clears { throw ValidationError("pass either a profile's name or --none") }
  }

  func run() throws {
    let environment = processEnvironment()
    try ClientProfiles.change(environment: environment) { saved in
      if let name { try saved.require(name) }
      saved.current = name
    }
    StandardStreams.out("using \(name ?? "no profile")\n")
    guard name != nil else { return }
    for variable in ["HERO_ENDPOINTS", "HERO_DATA_DIR", "HERO_PROFILE"] where environment[variable]?.isEmpty == false {
      StandardStreams.error("warning: \(variable) is set, and overrides the current profile\n")
    }
  }
}

struct ProfileList: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List the profiles, without their keys.",
    discussion: """
      EXAMPLES
        hero-supervisor profile list
      """)

  @Flag(help: "Print JSON.") var json = false

  func run() throws {
    let saved = try ClientProfiles(environment: processEnvironment())
    let profiles = saved.profiles.sorted { $0.key < $1.key }
    if json { return StandardStreams.out(json: .array(profiles.map { saved.summary($0.key, $0.value) })) }
    let rows = profiles.map { name, profile -> [String] in
      [name, name == saved.current ? "yes" : "no", profile.endpoints.joined(separator: ",")]
    }
    StandardStreams.out(table: Table(["PROFILE", "CURRENT", "ENDPOINTS"], rows: rows).rendered)
  }
}

struct ProfileShow: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a profile, without its key.",
    discussion: """
      EXAMPLES
        hero-supervisor profile show prod
      """)

  @Argument(help: "The profile's name. (default: the current profile)", completion: .profileName) var name: String?
  @Flag(help: "Print JSON.") var json = false

  func run() throws {
    let saved = try ClientProfiles(environment: processEnvironment())
    guard let name = name ?? saved.current else {
      throw CommandFailure.usage("no profile is current", hints: ["`hero-supervisor profile list` shows the profiles"])
    }
    ListEntry.print(saved.summary(name, try saved.require(name)), asJSON: json)
  }
}

extension ClientProfiles {
  fileprivate func summary(_ name: String, _ profile: ClientProfile) -> JSON {
    [
      "name": .string(name), "current": .bool(name == current),
      "endpoints": .array(profile.endpoints.map(JSON.string)), "has_key": .bool(profile.key != nil),
      "has_ca": .bool(profile.authorities != nil),
    ]
  }
}

struct ProfileRemove: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "remove", abstract: "Delete a profile. Its key stays valid.",
    discussion: """
      EXAMPLES
        hero-supervisor profile remove prod
      """)

  @Argument(help: "The profile's name.", completion: .profileName) var name: String

  func run() throws {
    try ClientProfiles.change(environment: processEnvironment()) { saved in
      try saved.require(name)
      saved.profiles[name] = nil
      if saved.current == name { saved.current = nil }
    }
    StandardStreams.out("removed \(name)\n")
  }
}

extension CompletionKind {
  /// The names of the profiles.
  static var profileName: CompletionKind {
    .custom { _, _, _ in
      CompletionText.lines((try? ClientProfiles(environment: processEnvironment()))?.profiles.keys.sorted() ?? [])
    }
  }
}
