import EventLoop
import Gossip
import Synchronization

/// The addressee with which every request starts.
public struct ClusterActorID: Hashable, Sendable, WireValue {
  /// The node that serves the call.
  public let node: MemberName
  /// `CallServer.kind` in a valid request.
  public let kind: String
  /// Empty in a valid request.
  public let name: String

  /// Creates an ID without checking that it is valid.
  public init(node: MemberName, kind: String, name: String = "") {
    self.node = node
    self.kind = kind
    self.name = name
  }

  public func encode(into writer: inout WireWriter) {
    writer.add(node.rawValue)
    writer.add(kind)
    writer.add(name)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    node = MemberName(try reader.value())
    kind = try reader.value()
    name = try reader.value()
  }
}

/// Makes and serves the calls of one node. A call to a peer is encoded, sent over the link and awaited; a call to this
/// node goes straight to its handler.
public final class ClusterSystem: Sendable {
  /// The default timeout of a remote call.
  public static let defaultLimit = Duration.seconds(10)
  /// The name of the API key on whose behalf the current task acts, for job events. Remote calls propagate it.
  @TaskLocal public static var origin: String?

  /// This node.
  public let node: MemberName
  /// Where the handlers of this node run.
  public let loop: EventLoop
  private let sender: @Sendable (MemberName, [UInt8], Duration?) async throws(ClusterError) -> [UInt8]
  private let decodeError: @Sendable ([UInt8], MemberName) throws -> any WireError
  private let encodeError: @Sendable (any Error) -> [UInt8]?
  private let server = Mutex(WeakServer())

  private struct WeakServer { weak var value: CallServer? }

  /// Creates the system of one node.
  /// - Parameters:
  ///   - errors: the only error type that keeps its type across a link; others become `ClusterError.callFailed`.
  ///   - sender: sends a request to a node and returns the response.
  public init<Failure: WireError>(
    node: MemberName, loop: EventLoop, errors: Failure.Type,
    sender: @escaping @Sendable (MemberName, [UInt8], Duration?) async throws(ClusterError) -> [UInt8]
  ) {
    self.node = node
    self.loop = loop
    self.sender = sender
    decodeError = { try Self.decode($0, from: $1, Failure.init(from:)) }
    encodeError = { ($0 as? Failure)?.wireBytes }
  }

  /// Serves these calls, from peers and from this node, for as long as the caller keeps the result.
  package func serve(_ table: CallTable) -> CallServer {
    let new = CallServer(table, on: loop)
    server.withLock { $0.value = new }
    return new
  }

  /// Makes a call at a node. If that is this one, nothing is encoded.
  /// - Parameter limit: the timeout of a remote call; `nil` waits as long as the link stays open.
  package func send<Arguments, Response>(
    _ call: Call<Arguments, Response>, _ arguments: Arguments, to target: MemberName, within limit: Duration?
  ) async throws -> Response {
    if target == node, let server = server.withLock({ $0.value }) { return try await server.perform(call, arguments) }
    // Room for the arguments of most calls too.
    var writer = WireWriter(capacity: 256)
    writer.add(ClusterActorID(node: target, kind: CallServer.kind))
    writer.add(call.identifier)
    writer.add(Self.origin)
    call.arguments.write(arguments, &writer)
    return try Self.decode(try await exchange(writer, with: target, within: limit), from: target, call.response.read)
  }

  /// Sends a request and returns the response if it holds a value; otherwise throws the remote error.
  private func exchange(_ request: WireWriter, with peer: MemberName, within limit: Duration?) async throws -> [UInt8] {
    let answer = try await sender(peer, request.bytes, limit)
    switch answer.first {
    case Outcome.value.rawValue: return answer
    case Outcome.error.rawValue: throw try decodeError(answer, peer)
    default: throw ClusterError.callFailed(peer, reason: String(decoding: answer.dropFirst(), as: UTF8.self))
    }
  }

  /// Decodes the value or error that follows the `Outcome` byte of a response.
  private static func decode<Value>(
    _ answer: [UInt8], from node: MemberName, _ read: (inout WireReader) throws(MalformedWire) -> Value
  ) throws -> Value {
    var reader = WireReader(answer, from: 1)
    do throws(MalformedWire) {
      let value = try read(&reader)
      try reader.finish()
      return value
    } catch {
      throw ClusterError.callFailed(node, reason: error.reason)
    }
  }

  /// The first byte of a response, which says what follows.
  package enum Outcome: UInt8 {
    case value = 1
    /// An error of the type that the system was created with.
    case error = 2
    /// Any other error, as text.
    case failure = 3
  }

  /// Executes a request from a peer and returns the encoded result or error.
  /// - Parameter position: the offset of the request in `message`.
  public func carryOut(_ message: [UInt8], from position: Int) async -> [UInt8] {
    do {
      var reader = WireReader(message, from: position)
      let id: ClusterActorID = try reader.value()
      let identifier: String = try reader.value()
      let origin: String? = try reader.value()
      let arguments = reader
      guard id == ClusterActorID(node: node, kind: CallServer.kind), let server = server.withLock({ $0.value }) else {
        throw MalformedWire("there is no \(id.kind) at \(node)")
      }
      guard let origin else { return try await server.respond(to: identifier, arguments) }
      return try await Self.$origin.withValue(origin) { try await server.respond(to: identifier, arguments) }
    } catch {
      if let bytes = encodeError(error) { return [Outcome.error.rawValue] + bytes }
      return [Outcome.failure.rawValue] + Array("\(error)".utf8)
    }
  }
}
