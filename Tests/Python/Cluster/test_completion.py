"""Pressing Tab in real shells, with names that are shell syntax."""

import contextlib
import os
import pty
import re
import subprocess

import pytest
from live_nodes import BINARY, ENVIRONMENT, KEY, Node, Sandbox, job, wait_for

NAMES = ["a$(touch marker)", "b`touch marker`", "c!!", "d; touch marker >marker '\"\\{1,2}*@02:00é", "e<(touch marker)"]
WITHHELD = {"bash": "ab", "zsh": "c", "fish": ""}
SHELLS = {
    "bash": (["bash", "--norc", "-i"], "source ./script"),
    "zsh": (["zsh", "-fi"], "autoload compinit; compinit -uD; source ./script"),
    "fish": (["fish", "--no-config", "-i"], "set fish_autosuggestion_enabled 0; source ./script"),
}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
        scheduled = {"runner": "r", "executor": "echo", "payload": ""}
        for name in [*NAMES, "--endpoint=elsewhere"]:
            node.call("jobs.create", job=job(name, "r", "seq 5000"))
            node.call("schedule.create", name=name, every_seconds=86400, job=scheduled)
        yield node


def complete(node, directory, shell, script, command, prefixes):
    """Types each prefix, Tab and Enter, and returns the arguments that the shell made of each line."""
    (directory / "script").write_text(script)
    (directory / "record").write_text('#!/bin/sh\nshift 3; IFS="|"; printf "%s\\n" "$*" >>lines\n')
    (directory / "record").chmod(0o755)
    lines = directory / "lines"
    lines.touch()
    variables = {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY, "HOME": str(directory), "TERM": "vt100"}
    variables |= {"PATH": f"{BINARY.parent}:/usr/bin:/bin", "LC_ALL": "C.UTF-8", "EDITOR": "", "VISUAL": ""}
    ours, theirs = pty.openpty()
    os.set_blocking(ours, False)
    program, setup = SHELLS[shell]
    streams = dict(stdin=theirs, stdout=theirs, stderr=theirs)
    process = subprocess.Popen(["setsid", "-c", *program], cwd=directory, env=ENVIRONMENT | variables, **streams)

    def enter(keys):
        count = len(lines.read_text().splitlines())
        os.write(ours, f"{keys}\n".encode())

        def recorded():
            with contextlib.suppress(BlockingIOError):
                print(os.read(ours, 65536))
            return lines.read_text().splitlines()[count:]

        return wait_for(f"{shell} to run {keys!r}", recorded)[0]

    def completed(prefix):
        # Ctrl-A moves to the start of the line. A node that takes over a second gives no completion, so try again.
        attempts = 1 if prefix in WITHHELD[shell] else 10
        tries = (enter(f"hero-supervisor {command} {prefix}\t\x01./record ") for _ in range(attempts))
        return next((word for word in tries if word != prefix), prefix)

    try:
        enter(f"{setup}; ./record . . .")
        return [completed(prefix) for prefix in prefixes]
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)


@pytest.mark.parametrize("shell", SHELLS)
def test_completions_are_text(node, tmp_path, shell):
    script = node.cli("--generate-completion-script", shell).stdout
    words = complete(node, tmp_path, shell, script, "job show", "abcde")
    assert not (tmp_path / "marker").exists()
    assert words == [name[0] if name[0] in WITHHELD[shell] else name for name in NAMES]


def test_an_installed_script_that_lists_schedules_is_safe(node, tmp_path):
    script, count = re.subn(
        r"\$\(\S+ ---completion schedule show -- positional.*",
        "$(eval 'hero-supervisor schedule list --quiet 2>/dev/null')\"",
        node.cli("--generate-completion-script", "bash").stdout,
    )
    assert count == 1
    assert complete(node, tmp_path, "bash", script, "schedule show", "ae") == ["a", "e<(touch marker)"]
    assert not (tmp_path / "marker").exists()


def test_no_name_becomes_an_option_or_a_command_to_paste(node):
    offered = node.cli("---completion", "job", "show", "--", "positional@0", "3", "0", "h", "job", "show", "").stdout
    assert "--endpoint" not in offered
    node.call("job.start", job_id=NAMES[0])
    wait_for("the hint", lambda: "job logs 'a$(touch marker)'" in node.cli("job", "show", NAMES[0]).stdout)
