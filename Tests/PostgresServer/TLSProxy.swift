extension PostgresServer {
  /// Starts `postgres_tls_proxy.py` in front of a server with TLS, and returns the URL for its one connection.
  package func startTLSProxy() throws -> String {
    let script = "\(Self.scripts)/../Tests/Python/postgres_tls_proxy.py"
    let proxy = try Self.output("python3", [script, "\(directory)/data", "\(port)"])
    return "postgresql://hero@127.0.0.1:\(proxy)/hero?sslmode=require&gssencmode=disable"
  }
}
