"""scripts/lint reports each planted mistake in JavaScript, and nothing else."""

import re
import runpy
import subprocess

from live_nodes import ROOT

LINT = ROOT / "scripts/lint"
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


def test_undefined_names_and_unresolved_imports_are_reported(tmp_path):
    lint = runpy.run_path(str(LINT))
    stamp = lint["TOOLS"] / "packages"
    # scripts/lint would install them, which a test must not do.
    assert stamp.exists() and stamp.read_text() == lint["PACKAGES"], "the linters are not installed; run `make lint`"
    for name, source in (CORRECT | WRONG).items():
        (tmp_path / f"{name}.js").write_text(source)
    done = subprocess.run([LINT, tmp_path], stderr=subprocess.PIPE, text=True)
    reported = set(re.findall(r"at file:.*/(\w+)\.js:", done.stderr))
    assert (done.returncode, reported) == (1, set(WRONG)), done.stderr
