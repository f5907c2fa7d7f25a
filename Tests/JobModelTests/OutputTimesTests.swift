import JobModel
import Testing

@Suite struct OutputTimesTests {
  @Test func `a long log keeps a bounded number of marks, and the end of a silence`() {
    var (times, spacing) = (OutputTimes(), 1000)
    func time(ofLine line: Int) -> Int { line * 300 + (line >= 777 ? 600_000 : 0) }
    for line in 0..<50_000 { times.add(at: time(ofLine: line), stdout: line, stderr: 0, spacing: &spacing) }
    #expect((400...OutputTimes.maximumMarks).contains(times.marks.count))
    for line in stride(from: 0, to: 50_000, by: 777) {
      let error = time(ofLine: line) - times.stretches(of: \.stdout, in: line..<line + 1)[0].milliseconds
      #expect((0...(line == 777 ? 0 : 2 * spacing)).contains(error))
    }
  }

  @Test func `a stretch has the time of the last mark at its offset`() throws {
    let times = try #require(OutputTimes([[1000, 4, 0], [2000, 4, 3], [3000, 9, 3]]))
    #expect(times.stretches(of: \.stdout, in: 2..<9).map { [$0.offset, $0.milliseconds] } == [[2, 0], [4, 2000]])
    #expect(times.stretches(of: \.stderr, in: 0..<3).map { [$0.offset, $0.milliseconds] } == [[0, 1000]])
  }
}
