#!/usr/bin/python3
"""Checks that scripts/lint reports each planted mistake in JavaScript, and nothing else."""

import re
import subprocess

from live_nodes import ROOT, Sandbox

CORRECT = {"library": "const hidden = document.title; export const shown = () => hidden.untyped;"}
WRONG = {
    "forgotten_import": "shown();",
    "misspelled": "documant.close();",
    "shorthand": "export const object = {absent};",
    "not_in_browsers": "Deno.exit();",
    "no_export": 'export {absent} from "./library.js";',
    "not_exported": 'import {hidden} from "./library.js"; hidden();',
    "no_member": 'import * as library from "./library.js"; library.absent();',
    "no_file": 'export {shown} from "./absent.js";',
}

with Sandbox() as sandbox:
    for name, source in (CORRECT | WRONG).items():
        (sandbox.path / f"{name}.js").write_text(source)
    done = subprocess.run([ROOT / "scripts/lint", sandbox.path], stderr=subprocess.PIPE, text=True)
    reported = set(re.findall(r"at file:.*/(\w+)\.js:", done.stderr))
    assert (done.returncode, reported) == (1, set(WRONG)), done.stderr
    print(f"ok: {len(WRONG)} mistakes reported")
