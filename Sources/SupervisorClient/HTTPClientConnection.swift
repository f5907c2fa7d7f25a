import EventLoop
import TLS

/// Why a request got no response.
enum HTTPClientFailure: Error, Equatable {
  case lost(reason: String)
  /// The node rejected the client's certificate and has not read the request. In TLS 1.3 the rejection arrives only
  /// after the client has finished its handshake, so it shows up as the failure of a request.
  case notSecured(TLSError)
  case malformed(reason: String)
  case timedOut
  /// No bytes were transferred within the idle timeout.
  case silent
  case cancelled
}

/// One keep-alive connection to a node, with at most one request in flight.
actor HTTPClientConnection {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let stream: any DuplexStream
  private let parser: HTTPAnswerParser
  /// The outcome of the request in flight.
  private var outcome: Promise<Result<HTTPAnswer, HTTPClientFailure>>?
  /// A response that arrived before any request: a node at its connection limit rejects without reading.
  private var unsolicitedAnswer: HTTPAnswer?
  private var receivedBytes = 0
  /// A progress counter, of which only changes are meaningful. It drops when a request is queued for writing, and grows
  /// as bytes are sent or received.
  var movedBytes: Int { receivedBytes - stream.queuedBytes }
  /// Whether one more request may be sent.
  private(set) var isUsable = true

  init(_ stream: any DuplexStream, on loop: EventLoop, maxAnswerBytes: Int) {
    self.loop = loop
    self.stream = stream
    parser = HTTPAnswerParser(maxBodyBytes: maxAnswerBytes)
  }

  func start() {
    stream.startReading { [self] event in assumeIsolated { $0.onRead(event) } }
  }

  /// Sends a request and waits for its answer.
  /// - Parameters:
  ///   - timeout: the limit for the whole response; `nil` waits forever, as a call that waits for a job must.
  ///   - idleTimeout: the longest time without any bytes transferred.
  func exchange(
    _ request: [UInt8], timeout: Duration?, idleTimeout: Duration? = nil
  ) async -> Result<HTTPAnswer, HTTPClientFailure> {
    if let unsolicitedAnswer {
      self.unsolicitedAnswer = nil
      return .success(unsolicitedAnswer)
    }
    guard isUsable else { return .failure(.lost(reason: "the node closed it")) }
    if Task.isCancelled { return .failure(.cancelled) }
    let outcome = Promise<Result<HTTPAnswer, HTTPClientFailure>>(on: loop)
    self.outcome = outcome
    let deadline = timeout.map { SuspendingClock.now + $0 }
    stream.write(request)
    while true {
      let bytesBeforeWait = movedBytes
      let timeLeft = deadline.map { SuspendingClock.now.duration(to: $0) }
      let time = [timeLeft, idleTimeout].compactMap(\.self).min()
      if let outcome = await outcome.valueUnlessCancelled(atMost: time) { return outcome }
      if Task.isCancelled { return failed(.cancelled) }
      if let deadline, SuspendingClock.now >= deadline { return failed(.timedOut) }
      if idleTimeout != nil, movedBytes == bytesBeforeWait { return failed(.silent) }
    }
  }

  private func failed(_ failure: HTTPClientFailure) -> Result<HTTPAnswer, HTTPClientFailure> {
    fail(failure)
    return .failure(failure)
  }

  /// Closes the connection and cancels any request in flight.
  func close() {
    finish(.failure(.cancelled))
    isUsable = false
    stream.close()
  }

  private func onRead(_ event: ByteStream.ReadEvent) {
    switch event {
    case .bytes(let bytes):
      receivedBytes += bytes.count
      handle(parser.parse(bytes))
    case .end:
      isUsable = false
      handle(parser.end())
      fail(.lost(reason: "the node closed it"))
    case .failed(let error):
      if let refusal = (stream as? TLSStream)?.failure, refusal.isRefusedCertificate {
        fail(.notSecured(refusal))
      } else {
        fail(.lost(reason: error.message))
      }
    }
  }

  private func handle(_ step: HTTPAnswerParser.Step) {
    switch step {
    case .needsMore: return
    case .malformed(let reason): fail(.malformed(reason: reason))
    case .answer(let answer):
      if outcome == nil {
        unsolicitedAnswer = answer
        isUsable = false
      } else {
        finish(.success(answer))
      }
      if !answer.keepsAlive { close() }
    }
  }

  /// Fails any request in flight and closes the connection.
  private func fail(_ failure: HTTPClientFailure) {
    finish(.failure(failure))
    close()
  }

  private func finish(_ result: Result<HTTPAnswer, HTTPClientFailure>) {
    outcome?.resolve(result)
    outcome = nil
  }
}
