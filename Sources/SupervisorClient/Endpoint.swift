/// The address of a node's API: `host:port`, `host`, `[::1]:8082`, `http://host:port/path`, `https://host:port/path`
/// for TLS, or `unix:PATH` for a local node's socket.
public struct Endpoint: Hashable, Sendable, CustomStringConvertible {
  /// The port of the API unless another is named.
  public static let defaultPort: UInt16 = 8082

  /// A name or a numeric address, without brackets.
  public let host: String
  /// The TCP port; 0 for a unix socket.
  public let port: UInt16
  /// The path that takes JSON-RPC; `/` unless another is named.
  public let path: String
  /// The path of a unix socket; `nil` for TCP.
  public let socket: String?
  /// Whether connections use TLS.
  public let isSecure: Bool

  /// Creates a TCP endpoint without validating its parts.
  public init(
    host: String, port: UInt16 = Endpoint.defaultPort, path: String = "/", isSecure: Bool = false
  ) {
    self.isSecure = isSecure
    self.host = host
    self.port = port
    self.path = path
    socket = nil
  }

  /// Creates an endpoint for a local node, reached through the unix socket in its data directory.
  /// - Parameter socket: the socket's path, which may exceed the usual length limit of a unix socket address.
  public init(socket: String) {
    host = "localhost"
    port = 0
    path = "/"
    isSecure = false
    self.socket = socket
  }

  /// Parses `host`, `host:port`, an HTTP(S) URL or `unix:PATH`.
  /// - Throws: `EndpointError`, whose description says what is wrong.
  public init(parsing text: String) throws(EndpointError) {
    if text.hasPrefix("unix:") {
      let path = String(text.dropFirst(5))
      guard !path.isEmpty, !path.utf8.contains(0) else {
        throw EndpointError(text: text, reason: path.isEmpty ? "the path is missing" : "the path contains a NUL byte")
      }
      self.init(socket: path)
      return
    }
    var rest = Substring(text)
    var scheme = "http"
    if let separator = rest.firstRange(of: "://") {
      scheme = rest[..<separator.lowerBound].lowercased()
      guard scheme == "http" || scheme == "https" else {
        throw EndpointError(text: text, reason: "only http:// and https:// are supported")
      }
      rest = rest[separator.upperBound...]
    }
    let slash = rest.firstIndex(of: "/") ?? rest.endIndex
    let path = slash == rest.endIndex ? "/" : String(rest[slash...])
    let authority = rest[..<slash]
    // Only printable ASCII other than the space is allowed.
    guard path.utf8.allSatisfy({ $0 > 32 && $0 < 127 }) else {
      throw EndpointError(text: text, reason: "the path has a character that must be percent-encoded")
    }

    let host: String
    let portText: Substring?
    if authority.first == "[" {
      guard let end = authority.firstIndex(of: "]") else { throw EndpointError(text: text, reason: "\"]\" is missing") }
      host = String(authority[authority.index(after: authority.startIndex)..<end])
      let after = authority[authority.index(after: end)...]
      guard after.isEmpty || after.first == ":" else {
        throw EndpointError(text: text, reason: "only a port may follow \"]\"")
      }
      portText = after.isEmpty ? nil : after.dropFirst()
    } else if let colon = authority.firstIndex(of: ":") {
      host = String(authority[..<colon])
      portText = authority[authority.index(after: colon)...]
    } else {
      host = String(authority)
      portText = nil
    }
    let isValid = host.utf8.allSatisfy { $0 > 32 && $0 < 127 && $0 != UInt8(ascii: "@") }
    guard !host.isEmpty, isValid else { throw EndpointError(text: text, reason: "the host is missing or malformed") }
    guard let port = UInt16(portText ?? "\(Self.defaultPort)"), port > 0 else {
      throw EndpointError(text: text, reason: "the port must be a number from 1 to 65535")
    }
    self.init(host: host, port: port, path: path, isSecure: scheme == "https")
  }

  /// As it is written: `host:port`, with brackets around an IPv6 address, `https://host:port`, or `unix:PATH`.
  public var description: String {
    socket.map { "unix:\($0)" } ?? (isSecure ? "https://" : "") + Self.authority(host, port)
  }

  /// The value of the Host field.
  public var authority: String { socket == nil ? Self.authority(name, port) : host }

  /// The host without its IPv6 zone, which names a local interface and means nothing to the node (RFC 6874, section 4).
  public var name: String {
    guard host.contains(":"), let zone = host.firstIndex(of: "%") else { return host }
    return String(host[..<zone])
  }

  private static func authority(_ host: String, _ port: UInt16) -> String {
    host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
  }
}

/// A failure to parse an endpoint.
public struct EndpointError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The rejected input.
  public let text: String
  /// What is wrong with the input, as a phrase for the user.
  public let reason: String
  public var description: String {
    "\"\(text)\" is not an endpoint (HOST:PORT, http://HOST:PORT/, https://HOST:PORT/ or unix:PATH): \(reason)"
  }
}
