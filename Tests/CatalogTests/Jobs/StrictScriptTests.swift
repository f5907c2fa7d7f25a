import Shell
import Testing

struct StrictScriptTests {
  @Test(arguments: [
    "pg_dump db | gzip >db.gz", "echo 'a | head' # b | head", "cat <<END\na | head\nEND", "[[ a =~ b|head ]]",
    "case a in b|head) :;; esac", "echo $((a | head)) ${a//|head/}", "a || head", "a >| head", "if ((i++)); then :; fi",
    "((n > 0))", "next() { ((n--)); }", "a | grep -v b",
  ])
  func `a script without early readers and counters keeps its text`(script: String) {
    #expect(StrictScript(script).text.hasSuffix(script))
  }

  @Test(arguments: [
    ("A=1\n", ""), ("a | gzip\n", ""), ("a | head\n)", ""), ("echo '$BASH_SOURCE' $BASH_SOURCES\n", ""),
    ("cd ${BASH_SOURCE%/*} ${x:-$BASH_SOURCE}", "cd ${hero_source_7%/*} ${x:-$hero_source_7}"),
    ("kill $a; wait $b; kill -0 $c; wait $c; kill $!; d & wait $!", ""), ("A=1\r\n", "A=1\n"),
  ])
  func `loaded code is rewritten only where it must be`(code: String, expected: String) {
    #expect(LoadedCode.guarded(Array(code.utf8), copy: 7) == Array(expected.utf8))
  }

  @Test func `one command gets no trap, and several keep their lines`() {
    #expect(StrictScript("cd /app && ./run").text == "cd /app && ./run")
    #expect(StrictScript("cd /app && ./run").variables(program: "p").isEmpty)
    let script = StrictScript("a\nb |\n  head\n((i++))\n")
    #expect(script.variables(program: "p").count == 1)
    #expect(script.text.split(separator: "\n").suffix(2) == ["  head", "((i++)) || :"])
    #expect(script.text.count { $0 == "\n" } == 4)
  }

  @Test(arguments: [
    ("curl http://h/p?a=1&b=2", "put the URL in quotes"), ("curl 'http://h/p?a=1&b=2'", ""), ("ls a?=1&b=2", ""),
    ("true\necho ) a | head", "at line 2"), ("a | head\necho )", ""), ("a | head", ""),
    (String(repeating: "$(", count: 100_000) + "a | head", "#!/bin/sh"),
    (String(repeating: "((a) ", count: 50) + "| grep -q b", "#!/bin/sh"),
  ])
  func `only what is certain to go wrong is refused`(script: String, reason: String) {
    let refusal = StrictScript.refusal(of: script)
    #expect(reason.isEmpty ? refusal == nil : refusal?.contains(reason) == true)
  }

  @Test func `a program's own message stays the last line of an error`() {
    let note = "line 2: `load` failed with status 1; if that is expected, add `|| true`"
    #expect(StrictScript.withCauseLast("a\ntable 7 is locked\n\(note)") == "\(note)\na\ntable 7 is locked")
    for text in [note, "a\nline 2: bad row"] { #expect(StrictScript.withCauseLast(text) == text) }
  }

  @Test func `the trap of a long script fits in a variable`() {
    let line = "\(String(repeating: "'a' ", count: 100)) | head\n"
    #expect(StrictScript(String(repeating: line, count: 2000)).variables(program: "p")[0].utf8.count < 100_000)
  }
}
