import Testing

@testable import Execution

struct PlainCommandTests {
  /// "@" marks the place of `exec`.
  @Test(arguments: [
    "@gunicorn shop.wsgi", "  @./run\n\n", "@nginx -g 'daemon off;'", #"A="x; y" B=$(a | b) @run "it's" \; 2>&1"#,
    "# why\n@run \\\n  --flag # how; what\n# end", "@run ${A:-a b} `a; b` $((1 + (2)))", #"@run "$(a "b")" 'é\'"#,
    "@$HOME/bin/server", #"@"${VENV}/bin/gunicorn" $APP"#, "@/opt/$NAME",
  ])
  func `a plain command replaces the shell`(marked: String) {
    #expect(PlainCommand.withExec(marked.replacing("@", with: "")) == marked.replacing("@", with: "exec "))
  }

  @Test(arguments: [
    "", "A=b", "exec run", "cd /srv", "a; b", "a && b", "a | b", "a &", "(a)", "a\nb", "a <<END\nb\nEND", "a 'b",

    "#!/bin/sh\nrun", "! a", "#",
  ])
  func `any other script stays as it is`(script: String) {
    #expect(PlainCommand.withExec(script) == script)
  }

  @Test(arguments: ["$CMD", #""$CMD" run.sh"#, "A=b ${CMD} c", "${CMD:-/bin/run}", "$(cat /srv/cmd)", "`cat /srv/cmd`"])
  func `a command that is expanded may be built in, so the shell runs it`(script: String) {
    #expect(PlainCommand.withExec(script) == script)
  }
}
