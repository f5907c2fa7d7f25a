/// A bidirectional byte stream: a `TCPStream`, a `LocalStream`, or a wrapper such as TLS.
///
/// It keeps protocol code independent of the transport. Make all calls on the loop; they behave as on `ByteStream` and
/// `TCPStream`.
public protocol DuplexStream: AnyObject, Sendable {
  /// The other end, `nil` when the connection is already gone.
  var peerAddress: SocketAddress? { get }

  /// Passes incoming data to `handler` until `stopReading`, end of stream or an error. Never calls it synchronously.
  func startReading(_ handler: @escaping (ByteStream.ReadEvent) -> Void)
  /// Pauses delivery until `startReading`. The peer sees backpressure once the buffers are full.
  func stopReading()

  /// The memory held for data that was received but not yet delivered.
  var undeliveredBytes: Int { get }
  /// Bytes accepted by `write` that the system has not taken yet.
  var queuedBytes: Int { get }
  /// Whether the other end has closed its sending half.
  var peerHasEnded: Bool { get }
  /// Sends bytes in order without blocking.
  func write(_ bytes: [UInt8])
  /// Waits until the write queue is at or below its low-water mark.
  func drained() async throws(UVError)
  /// Returns when at most `limit` bytes are queued.
  func drained(to limit: Int) async throws(UVError)
  /// Flushes the write queue and closes the sending half; reading continues. Call it at most once.
  func shutdownWrite() async throws(UVError)

  /// Closes at once with a reset; what is queued is lost.
  func reset()
  /// Closes the stream and fails pending operations. Idempotent.
  func close()
}

extension DuplexStream {
  /// Zero by default, because unread data stays in the kernel.
  public var undeliveredBytes: Int { 0 }
}

extension TCPStream: DuplexStream {}
extension LocalStream: DuplexStream {
  /// Always `nil`: a unix socket has no IP address.
  public var peerAddress: SocketAddress? { nil }
}
