import Catalog
import JSONRPC
import Testing

struct ScriptWarningsTests {
  @Test(arguments: [
    (#"echo "id\tname""#, true), ("#!/bin/sh\n" + #"if true; then echo >&2 -n 'a\n'; fi"#, true),
    (#"x="$(echo a\\tb)""#, true), ("cat <<-'END'\n\tit's\n\tEND\n" + #"echo "$(date)\n""#, true),
    ("#!/usr/bin/env bash\n" + #"echo "a\n""#, false), (#"echo -ne "a\n"; printf "a\n""#, false),
    (#"echo "\"n\$t" \n $'\n' | tr '\n' ' ' # echo "\n""#, false), (#"echo "$(printf 'a\n')""#, false),
    ("cat <<END\n" + #"echo "a\n""# + "\nEND", false), ("echo a \\\nb", false),
  ])
  func `an escape that only sh would replace`(script: String, warns: Bool) {
    #expect(ScriptWarnings.about(["payload": .string(script), "strict": true]).count == (warns ? 1 : 0))
    #expect(ScriptWarnings.about(["payload": .string(script)]).isEmpty)
  }

  @Test(arguments: [
    (#"cat "${HERO_ITEM}" > "$HERO_WORKSPACE/out""#, "$HERO_ITEM"), ("wc ./data/a.txt", "data"), ("make >out", "out"),
    ("cat part.*/stdout", "part.*/stdout"), ("cat part/artifacts/f", "part/artifacts"),
    (#"cat "$HERO_WORKSPACE/$HERO_ITEM"; echo $HERO_ITEM"#, ""), (#"cd "$HERO_WORKSPACE"; cat data"#, ""),
    ("make out; cp out ${HERO_WORKSPACE}/", ""), ("./run.sh part /data other/out", ""),
  ])
  func `a path that misses the workspace`(script: String, name: String) {
    var job: JSONObject = ["payload": .string(script), "artifacts": ["out"], "input_from": ["part": "id"]]
    #expect(ScriptWarnings.about(job, inputs: ["$HERO_ITEM", "data"]).isEmpty)
    job["directory"] = "/srv"
    let found = ScriptWarnings.about(job, inputs: ["$HERO_ITEM", "data"])
    #expect(found.map { $0.hasSuffix("$HERO_WORKSPACE/\(name) instead of \(name)") } == (name.isEmpty ? [] : [true]))
  }
}
