"""An incremental build must recompile every module whose code can depend on a changed type."""

import json
import re

from live_nodes import ROOT


def test_a_module_is_rebuilt_when_an_indirect_dependency_changes():
    commands = re.findall(
        r'^  "C\.(\w+)-.*\.module":\n.*\n    inputs: (.*)', (ROOT / ".build/debug.yaml").read_text(), re.M
    )
    inputs = {name: set(re.findall(r"(\w+)\.swiftmodule", " ".join(json.loads(paths)))) for name, paths in commands}
    ours = {path.name for path in (ROOT / "Sources").iterdir()} & set(inputs)
    assert "Execution" in inputs["Services"]
    for name in ours:
        assert {indirect for direct in inputs[name] & ours for indirect in inputs[direct]} <= inputs[name], name
