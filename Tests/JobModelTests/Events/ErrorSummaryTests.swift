import JobModel
import Testing

struct ErrorSummaryTests {
  @Test(arguments: [
    ("copying a part\n", ""), ("45%\r", ""), ("é", ""), ("  indented\n  ", ""), ("\u{1B}[32mok\u{1B}[0m\n", "\n"),
    ("copying\n", "\n\tat Main.run(Main.java)"), ("", "\n\tat Main.run(Main.java)"),
  ])
  func `keeps the ending and the cause`(before: String, after: String) {
    let error = "exit status 1: \(String(repeating: before, count: 200))No space\(String(repeating: after, count: 200))"
    let line = ErrorSummary.line(error, maximumBytes: 300)
    #expect(line.hasPrefix("exit status 1: ") && line.contains("No space"))
    #expect(line.utf8.count <= 300)
    #expect(line.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0xFFFD })
    #expect(ErrorSummary.line(line, maximumBytes: 300) == line)
  }

  @Test func `leaves a reason as an earlier version stored it`() {
    let stored = String(repeating: "x", count: 300) + "…"
    #expect(ErrorSummary.line(stored, maximumBytes: 300) == stored)
  }
}
