import Catalog
import JSONRPC
import Testing

struct ScriptWarningsTests {
  @Test(arguments: [
    ("backup &>> log", "&>>"), ("#!/usr/bin/env dash\nx=$(backup&>log)", "&>"), ("#!/bin/sh -e\na &>/dev/null", "&>"),
    ("curl h/p?a=1&b=2", "URL"), ("#!/bin/bash\ncurl h?a=1&b=2 &>log", "URL"),
    ("#!/usr/bin/env -S bash -e\na &>log", ""), ("#!/usr/bin/perl\nprint 1 &> 2", ""), ("a &&>log", ""),
    (#"echo '&>' "&>" \&>log # a &>log"#, ""), ("cat <<END\na &>log\nEND", ""), ("a >log 2>&1 & b=1; wait", ""),
    (#"curl "http://h/p?a=1&b=2" h?a=1&&b=2"#, ""),
  ])
  func `an ampersand that starts a command in the background`(script: String, cause: String) {
    let found = ScriptWarnings.about(["payload": .string(script), "strict": false])
    #expect(found.map { $0.contains(" \(cause) ") } == (cause.isEmpty ? [] : [true]))
    #expect(ScriptWarnings.about(["payload": .string(script), "executor": "python"]).isEmpty)
    #expect(ScriptWarnings.about(["payload": .string(script), "strict": true]).count == (cause == "URL" ? 1 : 0))
    let isForSh = script.hasPrefix("#!") && !cause.isEmpty
    #expect(ScriptWarnings.about(["payload": .string(script)]).count == (cause == "URL" || isForSh ? 1 : 0))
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
