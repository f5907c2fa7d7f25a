import EventLoop
import Logging
import Synchronization
import TestKit

@testable import HTTPServer

/// The parts of an `HTTPConnection` over a stream in memory, with a budget of 10,000 bytes.
struct ConnectionParts {
  let stream = RecordingStream()
  /// The loop's clock, which stands still during a test.
  let now: UInt64
  let transport: Transport
  let writer: ResponseWriter
  let reader: RequestReader

  static func run(_ test: @escaping @Sendable (ConnectionParts) -> Void) async throws {
    try await withLoop { test(ConnectionParts(on: $0)) }
  }

  private init(on loop: EventLoop) {
    let budget = SharedBudget(limit: 10_000, unauthenticatedLimit: 10_000)
    let setup = ConnectionSetup(
      loop: loop, configuration: .init(), hosts: HostPolicy(allowed: [], isLoopbackListener: true),
      requestBudget: budget, answerBudget: budget, logger: Logger(label: "test"), handler: ServerFixture.describe)
    now = loop.nowMilliseconds
    transport = Transport(stream, setup: setup)
    writer = ResponseWriter(transport, share: BudgetShare(of: budget), setup: setup)
    reader = RequestReader(
      transport, from: .user(uid: 0), writer: writer, share: BudgetShare(of: budget), setup: setup,
      consumer: Waiters(on: loop), onRefusal: { _ in })
  }

  func receive(_ text: String) { Array(text.utf8).withUnsafeBytes { reader.read($0) } }

  /// Empties the reader's queue, and returns the target of each request or the status of each rejection.
  func takeWork() -> [String] {
    var work: [String] = []
    while reader.hasWork {
      switch reader.takeWork().work {
      case .request(let request, _, _), .unjudged(let request, _): work.append(request.target)
      case .answer(let response, _, _): work.append("\(response.status)")
      case .upgrade: work.append("upgrade")
      }
    }
    return work
  }
}

/// A stream that records each write and does nothing else.
final class RecordingStream: DuplexStream {
  private let recorded = Mutex<[String]>([])
  let peerAddress: SocketAddress? = nil
  let queuedBytes = 0
  let peerHasEnded = false

  var writes: [String] { recorded.withLock { $0 } }

  func write(_ bytes: [UInt8]) { recorded.withLock { $0.append(String(decoding: bytes, as: UTF8.self)) } }
  func startReading(_ handler: @escaping (ByteStream.ReadEvent) -> Void) {}
  func stopReading() {}
  func drained() async throws(UVError) {}
  func drained(to limit: Int) async throws(UVError) {}
  func shutdownWrite() async throws(UVError) {}
  func reset() {}
  func close() {}
}
