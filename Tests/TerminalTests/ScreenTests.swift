import Testing

@testable import Terminal

@Suite("A picture on a terminal", .timeLimit(.minutes(5)))
struct ScreenTests {
  @Test("covers the one before it, and ends where the terminal does")
  func frame() {
    #expect(
      Screen.frame("one\nlonger\n", columns: 4, rows: 3) == "\u{1B}[Hone\u{1B}[K\r\nlon…\r\n\u{1B}[J")
    #expect(Screen.frame("full\nlast\n", columns: 4, rows: 2) == "\u{1B}[Hfull\r\nlast")
    let tall = Screen.frame("1\n2\n3\n4\n", columns: 80, rows: 3)
    #expect(tall == "\u{1B}[H1\u{1B}[K\r\n2\u{1B}[K\r\n… 2 more\u{1B}[K\u{1B}[J")
  }

  @Test("a text is cut by columns, not by characters")
  func cut() {
    #expect("日本語".cut(toWidth: 5) == "日本…" && "日本".cut(toWidth: 4) == "日本" && "abc".cut(toWidth: 3) == "abc")
  }
}
