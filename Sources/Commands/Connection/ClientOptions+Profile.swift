import NodeSettings
import SupervisorClient
import Terminal

extension ClientOptions {
  /// Selects the profile that supplies whatever flags and variables leave open (docs/guides/profiles.md).
  /// - Parameter environment: loses the variables that `--profile` displaces.
  /// - Returns: `nil` if no profile is selected, or if the command calls a node that the profile does not list.
  func selectProfile(_ environment: inout [String: String]) throws(CommandFailure) -> ClientProfile? {
    if profile != nil, endpoint.isEmpty, !namedEndpoints(environment).isEmpty {
      // These credentials were meant for the displaced endpoints.
      for name in ["HERO_ENDPOINTS", "HERO_SECRET", "HERO_CA_FILE", "HERO_TLS_CERTIFICATE", "HERO_TLS_KEY"] {
        environment[name] = nil
      }
    }
    let named = namedEndpoints(environment)
    if profile == nil, named.isEmpty, environment["HERO_DATA_DIR"]?.isEmpty == false { return nil }
    let saved = try ClientProfiles(environment: environment)
    let variable = environment["HERO_PROFILE"].flatMap { $0.isEmpty ? nil : $0 }
    guard let name = profile ?? variable ?? saved.current else { return nil }
    var selected = try saved.require(name)
    if named.isEmpty { return selected }
    let own = selected.endpoints.compactMap { try? Endpoint(parsing: $0) }
    if let foreign = named.first(where: { text in !own.contains { $0 == (try? Endpoint(parsing: text)) } }) {
      if profile != nil {
        StandardStreams.error("warning: profile \(name) is not used, because it does not list \(foreign)\n")
      }
      return nil
    }
    selected.endpoints = named
    return selected
  }

  /// Returns the node of the job or service that runs this command, unless anything else names a node.
  func ownNode(_ environment: [String: String]) -> ClientProfile? {
    guard let endpoint = environment["HERO_NODE_ENDPOINT"], isGuessingEndpoint(environment) else { return nil }
    var profile = ClientProfile(endpoints: [endpoint])
    profile.authorities = environment["HERO_NODE_CA"]
    return profile
  }
}
