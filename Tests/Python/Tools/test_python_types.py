"""mypy accepts the guide's examples for failed tasks, and reports each planted mistake."""

import os
import re
import subprocess

from live_nodes import ROOT

MYPY = ROOT / ".build/lint/bin/mypy"
ADDED = """
def send_mail(user: int) -> None: ...
def send_push(user: int) -> None: ...
@app.task
def forgetful() -> None: ...
charge.submit(7).status() == "completed"
charge.submit(7).status() == "complete"  # wrong
charge.submit(7).details().status == "complete"  # wrong
charge.options(on_final_failure=forgetful)  # wrong
charge.submit("7")  # wrong
"""


def test_only_the_mistakes_are_reported(tmp_path):
    assert MYPY.exists(), "the linters are not installed; run `make lint`"
    # The linters' environment has no Sentry.
    guide = (ROOT / "docs/guides/python-failures.md").read_text().partition("## Report to Sentry")[0]
    source = "".join(re.findall(r"^```python.*?\n(.*?)^```", guide, re.M | re.S)) + ADDED
    (tmp_path / "example.py").write_text(source)
    command = [MYPY, "--strict", "--follow-imports=silent", "example.py"]
    variables = os.environ | {"MYPYPATH": str(ROOT / "clients/python")}
    output = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True).stdout
    wrong = {str(number) for number, line in enumerate(source.splitlines(), 1) if line.endswith("# wrong")}
    assert set(re.findall(r"^example.py:(\d+): error", output, re.M)) == wrong, output
