import Testing

@testable import Execution
@testable import JobModel

struct OutputSpoolTests {
  @Test func `each byte of the head is written once`() {
    var (spool, output) = (OutputSpool(), OutputCapture(limit: 100))
    var pieces: [OutputPiece] = []
    for chunk: [UInt8] in [[1, 2], [], [3]] {
      chunk.withUnsafeBytes { output.append($0) }
      pieces += spool.next(output, OutputCapture(limit: 100))
    }
    #expect(pieces.map(\.number) == [0, 1])
    #expect(pieces.map(\.output.stdout) == [[1, 2], [3]])
  }
}
