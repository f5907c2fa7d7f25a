import Testing

@testable import Terminal

@Suite("A table", .timeLimit(.minutes(5)))
struct TableTests {
  @Test("aligns its columns and leaves nothing at the ends of lines")
  func alignment() {
    let table = Table(
      ["NAME", "QUEUED", "STATE"], rightAligned: ["QUEUED"],
      rows: [["default", "12", "running"], ["x", "1234567", ""]])
    #expect(
      table.rendered == """
        NAME      QUEUED  STATE
        default       12  running
        x        1234567

        """)
  }

  @Test("leaves columns out where a terminal is too narrow, and only there")
  func narrow() {
    let table = Table(["NAME", "ZONE", "SINCE", "STATE"], rightAligned: ["STATE"], rows: [["n1", "a", "2026", "up"]])
    #expect(table.rendered(in: 22, dropping: ["ZONE", "SINCE"]) == "NAME  SINCE  STATE\nn1    2026      up\n")
    #expect(table.rendered(in: 12, dropping: ["ZONE", "SINCE"]) == "NAME  STATE\nn1       up\n")
    for columns in [24, nil] { #expect(table.rendered(in: columns, dropping: ["ZONE"]) == table.rendered) }
  }

  @Test("keeps a row a row, whatever a name holds")
  func control() {
    let table = Table(["A"], rows: [["x\ny\u{1B}[31m"]])
    #expect(table.rendered == "A\nx\\ny\\u001b[31m\n")
  }

  @Test("gives wide characters two columns")
  func wide() {
    #expect(Table.width("日本") == 4 && Table.width("e\u{301}") == 1 && Table.width("ab") == 2)
    #expect(Table.width("✅❌⭐") == 6 && Table.width("👍🏽") == 2)
  }

  @Test("tells elapsed time in a fitting unit")
  func elapsed() {
    #expect(ProgressLine.elapsed(.milliseconds(4250)) == "4.2 s")
    #expect(ProgressLine.elapsed(.seconds(187)) == "3 min 07 s")
    #expect(ProgressLine.elapsed(.seconds(7500)) == "2 h 05 min")
  }
}
