import Distributed
import EventLoop
import Gossip
import Synchronization

/// The cluster-wide address of a distributed actor.
public struct ClusterActorID: Hashable, Sendable, WireValue {
  /// The node that hosts the actor.
  public let node: MemberName
  /// The name of the actor's type.
  public let kind: String
  /// Distinguishes actors of one type; empty in the IDs that `ClusterSystem` assigns.
  public let name: String

  /// Creates an ID without checking that the actor exists.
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

/// A distributed actor system over peer links. A call to a remote actor is encoded, sent over the link and awaited; a
/// call to a local actor is a plain actor call.
public final class ClusterSystem: DistributedActorSystem, Sendable {
  public typealias ActorID = ClusterActorID
  public typealias SerializationRequirement = WireValue
  public typealias InvocationEncoder = ClusterInvocationEncoder
  public typealias InvocationDecoder = ClusterInvocationDecoder
  public typealias ResultHandler = ClusterResultHandler

  /// The default timeout of a remote call.
  public static let defaultLimit = Duration.seconds(10)
  /// The timeout of the current task's remote calls; `nil` waits as long as the link stays open.
  @TaskLocal public static var limit: Duration? = ClusterSystem.defaultLimit
  /// The name of the API key on whose behalf the current task acts, for job events. Remote calls propagate it.
  @TaskLocal public static var origin: String?

  /// This node.
  public let node: MemberName
  /// Where the actors of this node run.
  public let loop: EventLoop
  private let sender: @Sendable (MemberName, [UInt8], Duration?) async throws(ClusterError) -> [UInt8]
  private let decodeError: @Sendable ([UInt8], MemberName) throws -> any WireError
  fileprivate let encodeError: @Sendable (any Error) -> [UInt8]?

  private let functions: FrequentFunctions

  // A lock, because actors are made and resolved from any thread; it is held for one look-up.
  private let actors = Mutex<[ClusterActorID: Weak]>([:])

  private let server = Mutex(WeakServer())

  private struct WeakServer { weak var value: CallServer? }

  private struct Weak: @unchecked Sendable {
    // @unchecked: a weak reference is atomic in Swift's runtime.
    weak var actor: (any DistributedActor)?
  }

  /// Creates the actor system of one node.
  /// - Parameters:
  ///   - errors: the only error type that keeps its type across a link; others become `ClusterError.callFailed`.
  ///   - functions: the direct dispatch of distributed functions.
  ///   - sender: sends an invocation to a node and returns the response.
  public init<Failure: WireError>(
    node: MemberName, loop: EventLoop, errors: Failure.Type, functions: FrequentFunctions = FrequentFunctions(),
    sender: @escaping @Sendable (MemberName, [UInt8], Duration?) async throws(ClusterError) -> [UInt8]
  ) {
    self.node = node
    self.loop = loop
    self.functions = functions
    self.sender = sender
    decodeError = { try Self.decode($0, from: $1, Failure.init(from:)) }
    encodeError = { ($0 as? Failure)?.wireBytes }
  }

  // MARK: Actors

  public func resolve<Act>(id: ActorID, as actorType: Act.Type) throws -> Act?
  where Act: DistributedActor, Act.ID == ActorID {
    guard id.node == node else { return nil }
    guard let actor = actors.withLock({ $0[id]?.actor }) as? Act else {
      throw ClusterError.callFailed(node, reason: "there is no \(id.kind) here")
    }
    return actor
  }

  public func assignID<Act>(_ actorType: Act.Type) -> ActorID where Act: DistributedActor, Act.ID == ActorID {
    ClusterActorID(node: node, kind: "\(actorType)")
  }

  public func actorReady<Act>(_ actor: Act) where Act: DistributedActor, Act.ID == ActorID {
    actors.withLock { $0[actor.id] = Weak(actor: actor) }
  }

  public func resignID(_ id: ActorID) {
    actors.withLock { $0[id] = nil }
  }

  // MARK: Calls

  public func makeInvocationEncoder() -> InvocationEncoder { ClusterInvocationEncoder() }

  public func remoteCall<Act, Err, Res>(
    on actor: Act, target: RemoteCallTarget, invocation: inout InvocationEncoder, throwing: Err.Type,
    returning: Res.Type
  ) async throws -> Res where Act: DistributedActor, Act.ID == ActorID, Err: Error, Res: SerializationRequirement {
    let answer = try await call(actor.id, target, invocation)
    return try Self.decode(answer, from: actor.id.node, Res.init(from:))
  }

  public func remoteCallVoid<Act, Err>(
    on actor: Act, target: RemoteCallTarget, invocation: inout InvocationEncoder, throwing: Err.Type
  ) async throws where Act: DistributedActor, Act.ID == ActorID, Err: Error {
    _ = try await call(actor.id, target, invocation)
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
    var writer = header(ClusterActorID(node: target, kind: CallServer.kind), call.identifier)
    call.arguments.write(arguments, &writer)
    return try Self.decode(try await exchange(writer, with: target, within: limit), from: target, call.response.read)
  }

  private func call(_ id: ActorID, _ target: RemoteCallTarget, _ invocation: InvocationEncoder) async throws -> [UInt8]
  {
    var writer = header(id, target.identifier)
    writer.addRaw(invocation.arguments.bytes)
    return try await exchange(writer, with: id.node, within: Self.limit)
  }

  private func header(_ id: ActorID, _ identifier: String) -> WireWriter {
    // Room for the arguments of most calls too.
    var writer = WireWriter(capacity: 256)
    writer.add(id)
    writer.add(identifier)
    writer.add(Self.origin)
    return writer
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
    /// An error of the type that distributed functions throw.
    case error = 2
    /// Any other error, as text.
    case failure = 3
  }

  /// Executes an invocation from a peer and returns the encoded result or error.
  /// - Parameter position: the offset of the invocation in `message`.
  public func carryOut(_ message: [UInt8], from position: Int) async -> [UInt8] {
    let handler = ClusterResultHandler(self)
    do {
      var reader = WireReader(message, from: position)
      let id: ActorID = try reader.value()
      let function: String = try reader.value()
      let origin: String? = try reader.value()
      let arguments = reader
      if let origin {
        try await Self.$origin.withValue(origin) { try await carryOut(function, on: id, arguments, handler) }
      } else {
        try await carryOut(function, on: id, arguments, handler)
      }
    } catch {
      handler.fail(reason: "\(error)")
    }
    return handler.outcome
  }

  private func carryOut(
    _ name: String, on id: ActorID, _ arguments: WireReader, _ handler: ClusterResultHandler
  ) async throws {
    if id == ClusterActorID(node: node, kind: CallServer.kind), let server = server.withLock({ $0.value }) {
      do { handler.outcome = try await server.respond(to: name, arguments) } catch { handler.fail(error) }
      return
    }
    guard id.node == node, let actor = actors.withLock({ $0[id]?.actor }) else {
      throw MalformedWire("there is no \(id.kind) at \(node)")
    }
    let target = RemoteCallTarget(name)
    if let function = functions[target] {
      var reader = arguments
      do { handler.answer(try await function(actor, &reader)) } catch { handler.fail(error) }
    } else {
      var decoder = ClusterInvocationDecoder(arguments)
      try await executeDistributedTarget(on: actor, target: target, invocationDecoder: &decoder, handler: handler)
    }
  }
}

/// Encodes the arguments of an outgoing call.
public struct ClusterInvocationEncoder: DistributedTargetInvocationEncoder {
  public typealias SerializationRequirement = WireValue

  var arguments = WireWriter()

  public mutating func recordArgument<Value: WireValue>(_ argument: RemoteCallArgument<Value>) throws {
    arguments.add(argument.value)
  }
  public mutating func recordGenericSubstitution<T>(_ type: T.Type) throws {
    throw MalformedWire("distributed functions are not generic")
  }
  public mutating func recordReturnType<R: WireValue>(_ type: R.Type) throws {}
  public mutating func recordErrorType<E: Error>(_ type: E.Type) throws {}
  public mutating func doneRecording() throws {}
}

/// Decodes the arguments of an incoming call, in declaration order.
public struct ClusterInvocationDecoder: DistributedTargetInvocationDecoder {
  public typealias SerializationRequirement = WireValue

  private var reader: WireReader
  init(_ reader: WireReader) { self.reader = reader }

  public mutating func decodeGenericSubstitutions() throws -> [any Any.Type] { [] }
  public mutating func decodeNextArgument<Argument: WireValue>() throws -> Argument { try reader.value() }
  public mutating func decodeErrorType() throws -> (any Any.Type)? { nil }
  public mutating func decodeReturnType() throws -> (any Any.Type)? { nil }
}

/// Encodes the return value or error of an incoming call as its response.
public final class ClusterResultHandler: DistributedTargetInvocationResultHandler, @unchecked Sendable {
  // @unchecked: written once by the one task that carries out the call, and read by it afterwards.
  public typealias SerializationRequirement = WireValue

  private let system: ClusterSystem
  /// The encoded response: a `ClusterSystem.Outcome` byte, then the value or error.
  fileprivate(set) var outcome: [UInt8] = []
  init(_ system: ClusterSystem) { self.system = system }

  public func onReturn<Success: WireValue>(value: Success) async throws { answer(value) }
  public func onReturnVoid() async throws { outcome = [ClusterSystem.Outcome.value.rawValue] }
  public func onThrow<Err: Error>(error: Err) async throws { fail(error) }

  func answer(_ value: some WireValue) {
    // The capacity is only an initial size in bytes, not a limit.
    var writer = WireWriter(capacity: 160)
    writer.addInteger(ClusterSystem.Outcome.value.rawValue)
    writer.add(value)
    outcome = writer.bytes
  }
  func fail(_ error: any Error) {
    guard let bytes = system.encodeError(error) else { return fail(reason: "\(error)") }
    outcome = [ClusterSystem.Outcome.error.rawValue] + bytes
  }
  func fail(reason: String) { outcome = [ClusterSystem.Outcome.failure.rawValue] + Array(reason.utf8) }
}
