"""Crontabs of other dialects, and secrets as editors and terminals deliver them."""

import os
import select
import subprocess
import termios
import uuid

import pytest
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, Node, Sandbox, job


def convert(table, *flags):
    command = [BINARY, "schedule", "import-crontab", "-", "--time-zone", "UTC", *flags]
    return subprocess.run(command, input=table, capture_output=True, text=True, env=ENVIRONMENT)


def test_a_crontab_warns_that_its_user_is_not_kept():
    arguments = ["0 0 1 1 * nobody id -un\n", "--system", "--user", "nobody"]
    done = convert(*arguments)
    assert done.returncode == 0
    assert all('may not be "nobody"' in text and "--executor" in text for text in (done.stdout, done.stderr))
    done = convert(*arguments, "--executor", "as-nobody")
    assert "executor: as-nobody" in done.stdout
    assert done.stderr == ""


def test_values_that_yaml_would_misread_are_quoted():
    done = convert("A=no\nB=NULL\nC=true\n@daily echo a: b #c\n")
    for line in 'A: "no"', 'B: "NULL"', 'C: "true"', 'payload: "cd || exit; echo a: b #c"':
        assert line in done.stdout


def test_doubtful_crontab_lines_are_named():
    refused = ["1 cmd", "MON-FRI cmd", "6#3 cmd", "2027 cmd", "-n cmd", "-q cmd"]
    doubtful = ["no-such-user cmd", "no.such.user cd /srv && make"]
    plain = ["cd /srv && make", "A=b cmd x", "/opt/7z a b", "unknown --flag", "ls /tmp", ". ./env; cmd"]
    table = "".join(f"0 3 * * * {command}\n" for command in refused + doubtful + plain)
    for flags, named in [([], refused + doubtful), (["--no-system"], refused)]:
        done = convert(table, *flags)
        assert [n for n in range(20) if f"line {n + 1}:" in done.stderr] == list(range(len(named)))
        assert done.returncode == 1 and done.stdout.count("payload:") == len(doubtful + plain)


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        yield Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}], "secrets": {"keys": ["5a" * 32]}}).start()


def set_secret(node, stdin):
    command = [BINARY, "secret", "set", "s", "--runner", "r", "--endpoint", node.address]
    return subprocess.Popen(command, stdin=stdin, stderr=subprocess.PIPE, env=ENVIRONMENT | {"HERO_SECRET": KEY})


def stored(node):
    script = job(str(uuid.uuid4()), "r", 'printf %s "$S" | od -An -tx1', secret_env={"S": "s"})
    return bytes.fromhex(node.call("job.run", job=script)["success"])


@pytest.mark.parametrize(
    "given, value", [(b"\xef\xbb\xbfhunter2\r\n", b"hunter2"), (b"blank \n", b"blank "), (b"line\n\n", b"line\n")]
)
def test_secret_files(node, given, value):
    _, warnings = set_secret(node, subprocess.PIPE).communicate(given, PATIENCE)
    assert stored(node) == value and (b"whitespace" in warnings) == (value != value.strip())


def test_the_prompt_takes_one_line(node):
    keyboard, terminal = os.openpty()
    with open(keyboard, "r+b", 0) as user, open(terminal):
        for typed, status in [(b"typed\r", 0), (b"one\rtwo", 2), (b"-----BEGIN KEY-----\r", 2), (b"ab\x03", 1)]:
            process, shown = set_secret(node, terminal), b""
            while not shown.endswith(b": "):
                assert select.select([user], [], [], PATIENCE)[0]
                shown += user.read(100)
            assert shown.strip() == b"Value (one line):"
            user.write(typed)
            _, error = process.communicate(timeout=PATIENCE)
            assert process.returncode == status and (b"< FILE" in error) == (status == 2)
            assert termios.tcgetattr(terminal)[3] & termios.ECHO
    assert stored(node) == b"typed"
