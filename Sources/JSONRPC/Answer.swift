/// A serialized response, either complete or with a remainder to stream.
public struct Answer: Sendable {
  /// The whole response, or its beginning if `rest` is set.
  public var bytes: [UInt8]
  /// The remainder to stream; `nil` if `bytes` is complete.
  public var rest: Rest?

  init(_ bytes: [UInt8], rest: Rest? = nil) {
    self.bytes = bytes
    self.rest = rest
  }

  /// Returns the next chunk of a result's JSON text, or `nil` after the last. Called once the previous chunk is sent.
  ///
  /// Throws if the result cannot be completed. The transport must then abort the response so that the client notices.
  public typealias Pieces = @Sendable () async throws(JSONRPCError) -> [UInt8]?

  /// The streamed part of a response.
  public struct Rest: Sendable {
    /// Produces the remaining chunks of the result.
    public let next: Pieces
    /// The bytes that close the response after the last chunk.
    public let end: [UInt8]
  }
}
