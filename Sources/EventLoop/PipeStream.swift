import CLibUV
import Glibc

/// One end of a pipe to or from a child process (pipe(7)). It carries bytes in one direction only.
public final class PipeStream: ByteStream, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  /// Creates a real pipe. With a socket pair, the child could not open `/dev/stdin` or `/dev/stderr`.
  /// - Parameter ourEnd: 0 to read, 1 to write.
  /// - Returns: the stream, and the other end's descriptor, closed on exec, which the caller must close.
  public static func make(ourEnd: Int, on loop: EventLoop) throws(UVError) -> (ours: PipeStream, theirs: Int32) {
    var ends: [Int32] = [-1, -1]
    try UVError.check(uv_pipe(&ends, 0, 0), "make a pipe")
    let (ours, theirs) = (ends[ourEnd], ends[1 - ourEnd])
    let stream = PipeStream(on: loop)
    let error = uv_pipe_open(stream.pointer(), ours)
    guard error == 0 else {
      stream.close()
      Glibc.close(ours)
      Glibc.close(theirs)
      throw UVError(code: error, operation: "make a pipe")
    }
    return (stream, theirs)
  }

  /// Takes over one end of an existing pipe.
  package static func adopt(_ descriptor: Int32, on loop: EventLoop) throws(UVError) -> PipeStream {
    let stream = PipeStream(on: loop)
    let error = uv_pipe_open(stream.pointer(), descriptor)
    guard error == 0 else {
      stream.close()
      throw UVError(code: error, operation: "open a pipe")
    }
    return stream
  }

  private init(on loop: EventLoop) {
    super.init(uv_pipe_t.self, kind: "pipe", on: loop)
    uv_pipe_init(loop.uv, pointer(), 0)
    opened()
  }

  /// Passes all that the pipe holds to the handler of `startReading`, and the end if no writer is left. Do not call it
  /// from a read handler, which shares the buffer.
  package func readWhatIsLeft() {
    loop.preconditionCurrent()
    guard !isClosed, let descriptor = fileDescriptor else { return }
    // 1032 is F_GETPIPE_SZ, which glibc hides without _GNU_SOURCE. The writer may have enlarged the pipe.
    readNow(beyond: max(Int(fcntl(descriptor, 1032)), 65_536))
  }

  /// Flushes the write queue and closes the stream, since a pipe cannot be half-closed.
  public override func shutdownWrite() async throws(UVError) {
    try await drained(to: 0)
    close()
  }
}
