import EventLoop
import Gossip
import Wire

private enum Calls {
  static let greet = Call<(String, Int), String>("greet")
  static let count = Call<WireBytes, Int>("count")
  static let make = Call<Int, WireBytes>("make")
  static let refuse = Call<String, Void>("refuse")
  static let waitForEver = Call<Void, Void>("waitForEver")
  static let answer = Call<Int, Bool>("answer")
  static let stubborn = Call<Void, Void>("stubborn")
  static let cancellations = Call<Void, Int>("cancellations")
  static let underWay = Call<Void, Int>("underWay")
}

/// Serves the calls of the tests at one node.
actor Greeter {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// How many calls are in flight.
  private(set) var waitingHere = 0
  private var cancelled = 0
  private var held: [CheckedContinuation<Void, Never>] = []

  init(on loop: EventLoop) { self.loop = loop }

  nonisolated var calls: CallTable {
    var table = CallTable()
    table.serve(Calls.greet) { name, times in String(repeating: "hello \(name) ", count: times) }
    table.serve(Calls.count) { $0.bytes.count }
    table.serve(Calls.make) { WireBytes([UInt8](repeating: 7, count: $0)) }
    table.serve(Calls.refuse) { throw TestError(reason: $0) }
    table.serve(Calls.waitForEver) { try await self.wait(for: .seconds(3600)) }
    table.serve(Calls.answer) {
      try await self.wait(for: .milliseconds($0))
      return true
    }
    table.serve(Calls.stubborn) { await self.waitForRelease() }
    table.serve(Calls.cancellations) { await self.cancelled }
    table.serve(Calls.underWay) { await self.waitingHere }
    return table
  }

  private func wait(for time: Duration) async throws {
    waitingHere += 1
    defer { waitingHere -= 1 }
    do { try await loop.sleep(for: time) } catch {
      cancelled += 1
      throw error
    }
  }

  private func waitForRelease() async {
    waitingHere += 1
    await withCheckedContinuation { held.append($0) }
    waitingHere -= 1
  }

  /// Ends all `stubborn` calls.
  func release() {
    for call in held { call.resume() }
    held = []
  }
}

/// Calls the `Greeter` of a node.
struct GreeterClient: Sendable {
  let node: MemberName
  let system: ClusterSystem
  var limit: Duration? = ClusterSystem.defaultLimit

  /// The same client with another timeout.
  func within(_ limit: Duration?) -> Self { Self(node: node, system: system, limit: limit) }

  func greet(_ name: String, times: Int) async throws -> String { try await send(Calls.greet, (name, times)) }
  func count(_ bytes: WireBytes) async throws -> Int { try await send(Calls.count, bytes) }
  func make(_ count: Int) async throws -> WireBytes { try await send(Calls.make, count) }
  func refuse(_ reason: String) async throws { try await send(Calls.refuse, reason) }
  /// Waits until its task is cancelled.
  func waitForEver() async throws { try await send(Calls.waitForEver, ()) }
  func answer(afterMilliseconds milliseconds: Int) async throws -> Bool { try await send(Calls.answer, milliseconds) }
  /// Waits until it is released, whoever cancels it.
  func stubborn() async throws { try await send(Calls.stubborn, ()) }
  func cancellations() async throws -> Int { try await send(Calls.cancellations, ()) }
  func underWay() async throws -> Int { try await send(Calls.underWay, ()) }

  private func send<Arguments, Response>(_ call: Call<Arguments, Response>, _ arguments: Arguments) async throws
    -> Response
  {
    try await system.send(call, arguments, to: node, within: limit)
  }
}
