/// The way from a job or a service to its node's API.
package protocol NodeRoute: Sendable {
  /// Returns `HERO_NODE_ENDPOINT` and, for TLS, `HERO_NODE_CA`; nothing if a key alone does not admit a client.
  func variables() async -> [VariableName: String]
}
