import EventLoop
import ExactText

/// The handlers of a node's calls, which its parts register while it is wired.
package struct CallTable: Sendable {
  fileprivate final class Handler<Arguments: Sendable, Response: Sendable>: Sendable {
    let run: @Sendable (Arguments) async throws -> Response
    init(_ run: @escaping @Sendable (Arguments) async throws -> Response) { self.run = run }
  }

  fileprivate var local: [ObjectIdentifier: any AnyObject & Sendable] = [:]
  /// Each decodes the arguments, runs the handler and returns the encoded response.
  fileprivate var remote: [ExactText: @Sendable (WireReader) async throws -> [UInt8]] = [:]

  package init() {}

  /// Registers the only handler of a call. It runs on the node's loop.
  package mutating func serve<Arguments, Response>(
    _ call: Call<Arguments, Response>, _ handler: @escaping @Sendable (Arguments) async throws -> Response
  ) {
    precondition(remote[ExactText(call.identifier)] == nil, "\(call.identifier) has two handlers")
    local[ObjectIdentifier(call)] = Handler(handler)
    remote[ExactText(call.identifier)] = { request in
      var reader = request
      let response = try await handler(try call.arguments.read(&reader))
      var writer = WireWriter(capacity: 160)
      writer.addInteger(ClusterSystem.Outcome.value.rawValue)
      call.response.write(response, &writer)
      return writer.bytes
    }
  }
}

/// Runs the handlers of a `CallTable` on the node's loop.
package actor CallServer {
  /// The word by which every request addresses the server.
  static let kind = "NodeSupervisor"

  private nonisolated let executor: UnownedSerialExecutor
  package nonisolated var unownedExecutor: UnownedSerialExecutor { executor }
  private let loop: EventLoop
  private let table: CallTable

  init(_ table: CallTable, on loop: EventLoop) {
    (self.table, self.loop) = (table, loop)
    executor = loop.asUnownedSerialExecutor()
  }

  /// The identifiers of the calls that it serves.
  var identifiers: Set<String> { Set(table.remote.keys.map(\.rawValue)) }

  func perform<Arguments, Response>(_ call: Call<Arguments, Response>, _ arguments: Arguments) async throws -> Response
  {
    guard let handler = table.local[ObjectIdentifier(call)] else {
      preconditionFailure("\(call.identifier) is unserved")
    }
    // `serve` has stored it under this very call, and so with its types.
    return try await unsafeDowncast(handler, to: CallTable.Handler<Arguments, Response>.self).run(arguments)
  }

  func respond(to identifier: String, _ arguments: WireReader) async throws -> [UInt8] {
    guard let handler = table.remote[ExactText(identifier)] else {
      throw MalformedWire("an unknown call: \(identifier)")
    }
    return try await handler(arguments)
  }
}
