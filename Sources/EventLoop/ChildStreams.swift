import Glibc

/// Both ends of the three standard streams of a child process, before the child has got its ends.
public struct ChildStreams {
  /// This process's ends; `nil` for a stream that is no pipe.
  public private(set) var ours: [PipeStream?] = []
  /// The child's ends, closed on exec; -1 stands for /dev/null.
  public private(set) var theirs: [Int32] = []

  /// Makes the pipes. Call `closeTheirs` once the child has its copies, and `closeOurs` as well if it does not get them.
  /// - Throws: the error of pipe(2). Nothing stays open then.
  public init(
    stdin: ChildProcess.Stream, stdout: ChildProcess.Stream, stderr: ChildProcess.Stream, on loop: EventLoop
  ) throws(UVError) {
    do throws(UVError) {
      for (number, stream) in [stdin, stdout, stderr].enumerated() {
        // The parent writes (end 1) to the child's standard input, and reads (end 0) the other two.
        let pipe = stream == .pipe ? try PipeStream.make(ourEnd: number == 0 ? 1 : 0, on: loop) : nil
        ours.append(pipe?.ours)
        theirs.append(pipe?.theirs ?? (stream == .inherit ? Int32(number) : -1))
      }
    } catch {
      closeOurs()
      closeTheirs()
      throw error
    }
  }

  /// Closes this process's ends of the pipes.
  public func closeOurs() { for stream in ours { stream?.close() } }

  /// Closes this process's copies of the child's ends of the pipes. Call it once.
  public func closeTheirs() { for (stream, descriptor) in zip(ours, theirs) where stream != nil { close(descriptor) } }
}
