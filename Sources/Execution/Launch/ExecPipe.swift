import EventLoop
import Glibc

/// Detects when a job's command starts. Only the launcher and the job's process hold the write end of this pipe, which
/// closes when the process executes the command or exits without doing so.
final class ExecPipe: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  private let pipe: PipeStream
  /// The write end, which the launcher inherits.
  private(set) var descriptor: Int32

  /// Creates the pipe. Call on the loop.
  init(on loop: EventLoop) throws(UVError) {
    // End 0 is the read end.
    let ends = try PipeStream.make(ourEnd: 0, on: loop)
    pipe = ends.ours
    descriptor = ChildProcess.inheritableCopy(of: ends.theirs)
    let code = errno
    Glibc.close(ends.theirs)
    guard descriptor >= 0 else {
      pipe.close()
      throw UVError(errno: code, operation: "make a pipe")
    }
  }

  /// Calls `body` once when the command has started or failed to start, unless `close` comes first. Call it after
  /// spawning the launcher.
  func wait(_ body: @escaping @Sendable () -> Void) {
    closeDescriptor()
    pipe.startReading { [pipe] _ in
      pipe.close()
      body()
    }
  }

  /// Calls the body of `wait` now if it is due.
  func readWhatIsLeft() { pipe.readWhatIsLeft() }

  func close() {
    closeDescriptor()
    pipe.close()
  }

  private func closeDescriptor() {
    if descriptor >= 0 { Glibc.close(descriptor) }
    descriptor = -1
  }
}
