import JSONRPC
import TLS

extension SupervisorClient {
  /// Follows one output stream of a job from its start, until the job has ended.
  ///
  /// ```swift
  /// for try await chunk in client.log(ofJob: id) { print(chunk.text, terminator: "") }
  /// ```
  public nonisolated func log(ofJob id: String, _ stream: Log.Stream = .stdout) -> Log {
    Log(client: self, job: id, stream: stream)
  }

  /// A job's output as it is written. Iterating it waits through a failover or a restart of up to a minute.
  public struct Log: AsyncSequence, Sendable {
    /// One of a job's two output streams.
    public enum Stream: String, Sendable { case stdout, stderr }

    /// The next bytes of the stream. A chunk of text ends between two characters, but not always at a line's end.
    public struct Chunk: Hashable, Sendable {
      /// Never empty.
      public let bytes: [UInt8]
      /// The attempt that wrote it. The output of a new attempt starts from its beginning.
      public let attempt: Int
      /// How many bytes before it are missing, because the output has exceeded the node's limit.
      public let skippedBytes: Int

      /// The bytes as UTF-8, with invalid ones replaced.
      public var text: String { String(decoding: bytes, as: UTF8.self) }
    }

    fileprivate let client: SupervisorClient
    fileprivate let job: String
    fileprivate let stream: Stream

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(log: self) }

    /// Reads a chunk only when asked, so a slow reader needs no buffer.
    public struct AsyncIterator: AsyncIteratorProtocol {
      fileprivate let log: Log
      private var offset = 0
      private var attempt = 0
      private var isAtEnd = false

      fileprivate init(log: Log) { self.log = log }

      public mutating func next() async throws(ClientError) -> Chunk? { try await next(isolation: nil) }

      public mutating func next(isolation: isolated (any Actor)?) async throws(ClientError) -> Chunk? {
        var skipped = 0
        while !isAtEnd {
          let page = try await log.client.page(of: log, from: offset)
          let isStale = page.attempt != attempt && offset > 0
          attempt = page.attempt
          if isStale {
            (offset, skipped) = (0, 0)
            continue
          }
          skipped += Swift.max(0, page.end - page.bytes.count - offset)
          (offset, isAtEnd) = (page.end, page.isLast)
          if !page.bytes.isEmpty { return Chunk(bytes: page.bytes, attempt: attempt, skippedBytes: skipped) }
        }
        return nil
      }
    }
  }

  private static let logPatience = Duration.seconds(60)

  private func page(of log: Log, from offset: Int) async throws(ClientError) -> (
    bytes: [UInt8], end: Int, attempt: Int, isLast: Bool
  ) {
    let params: JSON = [
      "job_id": .string(log.job), "stream": .string(log.stream.rawValue), "offset": .int(Int64(offset)),
      "wait_seconds": 10,
    ]
    var deadline: ContinuousClock.Instant?
    while true {
      do throws(ClientError) {
        return try await decoding("job.logs", params) { json in
          guard let data = json["data"]?.stringValue, let end = json["offset"]?.intValue,
            let bytes = json["encoding"] == "base64" ? Base64.decode(data) : Array(data.utf8)
          else { return nil }
          return (bytes, Int(end), Int(json["attempt"]?.intValue ?? 0), json["eof"] == true)
        }
      } catch {
        let limit = deadline ?? .now + Self.logPatience
        deadline = limit
        guard error.mayPass(isSafe: true), ContinuousClock.now < limit else { throw error }
        guard (try? await loop.sleep(for: .milliseconds(500))) != nil else { throw .cancelled }
      }
    }
  }
}
