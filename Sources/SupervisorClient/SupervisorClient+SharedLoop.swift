import EventLoop
import TLS

extension SupervisorClient {
  /// Runs until the process ends.
  private static let sharedLoop = Result { () throws(UVError) -> EventLoop in
    let loop = try EventLoop(name: "hero-client")
    loop.start()
    return loop
  }

  /// Creates a client that works on a thread which all such clients share. Connections are opened on demand.
  /// - Parameters:
  ///   - endpoints: each is `HOST:PORT`, `https://HOST:PORT` or `unix:PATH`.
  ///   - key: an API key.
  ///   - tls: the trusted CAs and client certificate; `nil` trusts the system's CAs.
  /// - Throws: if an endpoint is invalid, or there is none.
  public init(
    _ endpoints: [String], key: String? = nil, tls: TLSContext? = nil, limits: Limits = Limits(),
    onNotice: @escaping @Sendable (ClientNotice) -> Void = { _ in }
  ) throws {
    let parsed = try (endpoints.isEmpty ? [""] : endpoints).map { try Endpoint(parsing: $0) }
    self.init(
      endpoints: parsed, secret: key, tls: tls, loop: try Self.sharedLoop.get(), limits: limits, onNotice: onNotice)
  }
}
