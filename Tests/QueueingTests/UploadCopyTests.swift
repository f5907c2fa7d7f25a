import Synchronization
import TestKit
import Testing

@testable import Execution
@testable import JobModel
@testable import Runners

/// What `log.output_file` gets of a remote worker's output.
@Suite struct UploadCopyTests {
  private final class Sink: OutputSink {
    let text = Mutex<[LogStream: String]>([:])

    func append(_ lines: [UInt8], _ stream: LogStream, of origin: OutputOrigin) {
      #expect(lines.last == 0x0A)
      text.withLock { $0[stream, default: ""] += String(decoding: lines, as: UTF8.self) }
    }
  }

  private func copied(_ pieces: [OutputPiece]) throws -> [LogStream: String] {
    let sink = Sink()
    let job = Job(
      id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: RunnerName(trusted: "r"),
      executor: .shell)
    let record = JobRecord(job: job, status: .running, attempt: 1, createdAt: .now, updatedAt: .now)
    var copy = try #require(UploadCopy(to: sink, of: record))
    for piece in pieces { copy.pass(piece) }
    copy.finish()
    return sink.text.withLock { $0 }
  }

  private func piece(_ number: Int, _ stdout: String, dropped: Int = 0) -> OutputPiece {
    OutputPiece(number: number, output: JobOutput(stdout: Array(stdout.utf8), stdoutDropped: dropped))
  }

  @Test(arguments: 1...50) func `each byte is copied once, although responses get lost`(seed: UInt64) throws {
    var random = SplitMix(state: seed)
    var captures = [OutputCapture(limit: 16_384), OutputCapture(limit: 16_384)]
    var (spool, printed) = (OutputSpool(), ["", ""])
    var uploads: [OutputPiece] = []
    for round in 0..<200 {
      let index = Int.random(in: 0...1, using: &random)
      let text =
        String(repeating: "\(round) ", count: .random(in: 0..<100, using: &random)) + (round % 3 == 0 ? "\n" : "")
      printed[index] += text
      Array(text.utf8).withUnsafeBytes { captures[index].append($0) }
      var next = spool
      uploads += next.next(captures[0], captures[1])
      if Bool.random(using: &random) { spool = next }
    }
    let whole = printed.map { $0.hasSuffix("\n") ? $0 : $0 + "\n" }
    #expect(try copied(uploads) == [.stdout: whole[0], .stderr: whole[1]])
  }

  @Test func `bytes that the worker has dropped are named, and end the line before them`() throws {
    let tail = OutputPiece.tailNumber
    let text = try copied([piece(0, "a\nb"), piece(tail, "x\ny", dropped: 5), piece(tail, "\nyz", dropped: 6)])
    #expect(text[.stdout] == "a\nb\nx\nyz\n")
    #expect(text[.event] == "the worker dropped 5 bytes of stdout beyond max_output_bytes\n")
  }
}
