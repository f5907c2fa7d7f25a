import ArgumentParser
import ExactText
import Glibc
import NodeSettings
import Terminal

/// The options of every command that talks to a node. No flag takes a key, because ps(1) would show it.
struct ClientOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The node to call: HOST:PORT, https://HOST:PORT or unix:PATH. Repeat it to fail over when a node is "
        + "unreachable. (default: $HERO_ENDPOINTS, or the local node)", valueName: "node"))
  var endpoint: [String] = []

  @Option(
    help: ArgumentHelp(
      "Read the API key from this file. (default: $HERO_SECRET, or the local node's admin.secret)", valueName: "file"),
    completion: .file())
  var secretFile: String?

  @Option(
    help: ArgumentHelp(
      "The certificate authorities to trust for https:// endpoints, as PEM. (default: $HERO_CA_FILE, or the "
        + "system's)", valueName: "file"),
    completion: .file())
  var caFile: String?

  @Option(
    help: ArgumentHelp(
      "The client certificate for mutual TLS, as PEM. (default: $HERO_TLS_CERTIFICATE, or none)",
      valueName: "file"),
    completion: .file())
  var tlsCertificate: String?

  @Option(
    help: ArgumentHelp("The client certificate's private key, as PEM. (default: $HERO_TLS_KEY)", valueName: "file"),
    completion: .file())
  var tlsKey: String?

  @Option(
    help: ArgumentHelp(
      "Use this profile's endpoints, CA and key. (default: $HERO_PROFILE, or the current profile)", valueName: "name"),
    completion: .profileName)
  var profile: String?

  @Option(
    help: ArgumentHelp(
      "While nodes or the database are unavailable, repeat calls for this long where that is safe; then exit with 3. "
        + "(default: $HERO_PATIENCE, or 60s once a node has responded there)", valueName: "time"))
  var patience: String?

  @Flag(help: "Print JSON.")
  var json = false

  /// The options that take a value.
  static let optionNames = [
    "--endpoint", "--secret-file", "--ca-file", "--tls-certificate", "--tls-key", "--profile", "--patience",
  ]

  /// Returns how many words the option that begins with `word` has; 0 if it is none of these options.
  static func wordCount(of word: String) -> Int {
    if optionNames.contains(word) { return 2 }
    return word == "--json" || optionNames.contains { word.utf8.starts(with: "\($0)=".utf8) } ? 1 : 0
  }

  /// The default API address, used when no endpoint is given and the data directory shows no sign of a node.
  private static let defaultEndpoint = "\(HostPort.defaultAPI)"

  /// Returns `nil` if the user has not chosen one.
  func patienceTime(_ environment: [String: String]) throws(CommandFailure) -> Duration? {
    guard let text = patience ?? environment["HERO_PATIENCE"].flatMap({ $0.isEmpty ? nil : $0 }) else { return nil }
    let name = patience == nil ? "HERO_PATIENCE" : "--patience"
    let seconds = try FlagValue.seconds(name, text)
    guard (0...365 * 86_400).contains(seconds) else {
      throw FlagValue.invalid(name, text, "a time of at most 365 days")
    }
    return .seconds(seconds)
  }

  /// The files with the key and the certificates, as the options or the variables name them.
  var credentialFiles: [String] {
    let environment = processEnvironment()
    return [secretFile, caFile, tlsCertificate, tlsKey].compactMap(\.self)
      + ["HERO_CA_FILE", "HERO_TLS_CERTIFICATE", "HERO_TLS_KEY"].compactMap { environment[$0] }
  }

  func namedEndpoints(_ environment: [String: String]) -> [String] {
    if !endpoint.isEmpty { return endpoint }
    return (environment["HERO_ENDPOINTS"] ?? "").split(separator: ",").map { trimmed($0) }.filter { !$0.isEmpty }
  }

  /// Returns the endpoints that the user gave. Without any, returns the local node's socket, or the default address if
  /// the data directory shows no sign of a node.
  func endpoints(_ environment: [String: String]) -> [String] {
    let named = namedEndpoints(environment)
    if !named.isEmpty { return named }
    let directory = DataDirectory.standard(environment: environment)
    let socket = DataDirectory.socket(in: directory)
    let isLocal =
      access(socket, F_OK) == 0 || access(AdminSecretFile.path(in: directory), F_OK) == 0
      || StartupStatus(in: directory).read() != nil
    return [isLocal ? "unix:\(socket)" : Self.defaultEndpoint]
  }

  /// Whether nothing names a node, so that only the default address is left.
  func isGuessingEndpoint(_ environment: [String: String]) -> Bool {
    namedEndpoints(environment).isEmpty && endpoints(environment) == [Self.defaultEndpoint]
  }

  /// Returns the API key to send, if any: the user's, the profile's, or else the local node's `admin.secret`.
  ///
  /// Throws rather than send the user's key to the default address when the user named no endpoint, because any local
  /// user could listen there.
  /// - Parameter isNodeVerified: whether every endpoint is a Unix socket whose directory has the same owner as
  ///   `admin.secret`. Only then is `admin.secret` used.
  func secret(_ environment: [String: String], isNodeVerified: Bool, profile: ClientProfile? = nil)
    throws(CommandFailure) -> Secret?
  {
    guard let secret = try givenSecret(environment) ?? profile?.key else {
      return isNodeVerified ? AdminSecretFile.load(from: DataDirectory.standard(environment: environment)) : nil
    }
    guard !isGuessingEndpoint(environment) else {
      let directory = DataDirectory.standard(environment: environment)
      throw .usage(
        "the key is not sent to \(Self.defaultEndpoint), where any user of this machine may listen: "
          + "no endpoint was given, and there is no node in \(directory)",
        hints: [
          "set HERO_ENDPOINTS=\(Self.defaultEndpoint), or set HERO_DATA_DIR to the node's data directory"
        ])
    }
    return secret
  }

  func givenSecret(_ environment: [String: String]) throws(CommandFailure) -> Secret? {
    guard secretFile != nil || environment["HERO_SECRET"]?.isEmpty == false else { return nil }
    let reference = secretFile.map { SecretReference.file($0) } ?? .environment("HERO_SECRET")
    do throws(SecretReference.Failure) {
      let resolution = try reference.resolve(relativeTo: DataDirectory.workingDirectory, environment: environment)
      if let warning = resolution.warning { StandardStreams.error("warning: \(warning)\n") }
      return resolution.secrets.first
    } catch {
      throw .usage(secretFile == nil ? error.reason : "--secret-file: \(error.reason)")
    }
  }
}
