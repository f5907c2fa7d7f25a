import Testing

@testable import JobModel

/// What of a job's output is answered.
@Suite struct OutputRequestTests {
  private func stdout(_ text: String, _ change: (inout OutputRequest) -> Void) -> OutputPart.Stream {
    var request = OutputRequest(stdout: 0, limit: 100)
    change(&request)
    return request.part(of: JobOutput(stdout: Array(text.utf8), stderr: [1]), attempt: 2, isFinal: false).stdout
  }

  private func text(_ stream: OutputPart.Stream) -> String { String(decoding: stream.bytes, as: UTF8.self) }

  @Test func `a part begins at its offset, and at the beginning for another attempt than the known one`() {
    #expect(text(stdout("hello") { $0.stdout = 2 }) == "llo")
    #expect(text(stdout("hello") { ($0.stdout, $0.attempt) = (2, 2) }) == "llo")
    #expect(text(stdout("hello") { ($0.stdout, $0.attempt) = (2, 1) }) == "hello")
    let beyond = stdout("hello") { $0.stdout = 9 }
    #expect(beyond.offset == 5 && beyond.bytes.isEmpty && beyond.isAtEnd)
    let limited = stdout("hello") { $0.limit = 4 }
    #expect(text(limited) == "hell" && !limited.isAtEnd)
  }

  @Test func `offsets leap over what was dropped, between the beginning and the end or behind all`() {
    let output = JobOutput(stdout: Array("beginend".utf8), stdoutDropped: 100, stdoutTailBytes: 3)
    func read(_ offset: Int, _ output: JobOutput, isFinal: Bool = true) -> OutputPart.Stream {
      OutputRequest(stdout: offset, limit: 100).part(of: output, attempt: 1, isFinal: isFinal).stdout
    }
    let first = read(0, output)
    #expect(text(first) == "begin" && first.offset == 0 && !first.isAtEnd)
    for (offset, rest) in [(5, "end"), (50, "end"), (105, "end"), (106, "nd"), (108, ""), (900, "")] {
      let stream = read(offset, output)
      #expect(text(stream) == rest && stream.offset == 108 - rest.utf8.count && stream.isAtEnd, "\(offset)")
    }
    let cut = JobOutput(stdout: Array("begin".utf8), stdoutDropped: 100)
    #expect(text(read(0, cut)) == "begin" && !read(0, cut).isAtEnd)
    #expect(read(5, cut).offset == 105 && read(5, cut).isAtEnd && read(105, cut).offset == 105)
    #expect(read(5, cut, isFinal: false).offset == 5)
  }

  @Test func `the last lines are whole, with a line break at the end or without`() {
    for (count, expected) in [(0, ""), (1, "c\n"), (2, "b\nc\n"), (9, "a\nb\nc\n")] {
      #expect(text(stdout("a\nb\nc\n") { $0.tail = count }) == expected)
    }
    #expect(text(stdout("a\nb") { $0.tail = 1 }) == "b")
    #expect(text(stdout("a\n\n") { $0.tail = 1 }) == "\n")
    #expect(text(stdout("") { $0.tail = 1 }) == "")
  }

  @Test func `a stream that nobody asked for is not answered`() {
    let part = OutputRequest(stderr: 0, limit: 9).part(
      of: JobOutput(stdout: [1], stderr: [2], stderrDropped: 3), attempt: 1, isFinal: true)
    #expect(part.stdout.bytes.isEmpty && part.stderr.bytes == [2] && part.stderr.dropped == 3)
  }
}
