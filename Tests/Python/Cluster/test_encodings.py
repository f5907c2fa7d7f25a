"""Each kind of text file, as editors and shells on Windows save it."""

import json
import subprocess

import pytest
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, Node, Sandbox

# The text, the command that reads it as `file`, and a part of what that prints.
FORMATS = {
    "configuration": ('// é\n{"runners":\n[{"name": "seen"}]}\n', "config show --config file", "seen"),
    "key": (f"# é\n{KEY}\n", "job run --secret-file file 'echo é'", "é\n"),
    "yaml": ("steps:\n  a:\n    command: |\n      a=é\n      echo [$a]\n", "job run --pipeline file", "[é]\n"),
    "json": (json.dumps({"steps": {"a": {"command": "echo é"}}}, indent=1), "job run --pipeline file", "é\n"),
    "script": ("a=é\necho [$a]\n", "job run --file file", "[é]\n"),
    "items": ("a\n\né\n", "job run --each-line file 'printf $HERO_INDEX$HERO_ITEM'", "1a3é"),
    "piped items": ("a\n\né\n", "job run --each-line - 'printf $HERO_INDEX$HERO_ITEM'", "1a3é"),
    "crontab": ("A=é\n@daily true\n", "schedule import-crontab file --time-zone UTC", 'A: "é"\n'),
    "secret": ("sécret\n", "secret set s && hero job run --secret-env S=s 'printf %s $S | wc -c'", "7\n"),
}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = {"runners": [{"name": "default"}], "secrets": {"keys": ["5a" * 32]}}
        yield Node(sandbox, BINARY, "n1", config).start()


def run(node, command, content):
    file = node.sandbox.path / "file"
    file.touch(0o600)
    file.write_bytes(content)
    key = {} if "--secret-file" in command else {"HERO_SECRET": KEY}
    return subprocess.run(
        ["sh", "-c", f'hero() {{ "$0" "$@"; }}; cat file | hero {command}', BINARY],
        env=ENVIRONMENT | {"HERO_ENDPOINTS": node.address} | key,
        cwd=node.sandbox.path,
        capture_output=True,
        timeout=PATIENCE,
    )


@pytest.mark.parametrize("kind", FORMATS)
def test_a_file_reads_like_a_clean_one(node, kind):
    text, command, expected = FORMATS[kind]
    windows = text.replace("\n", "\r\n")
    marked = [f"\ufeff{windows}".encode(encoding) for encoding in ("utf-8", "utf-16-le", "utf-16-be")]
    for content in text.encode(), windows.encode(), *marked:
        done = run(node, command, content)
        assert done.returncode == 0 and expected.encode() in done.stdout, (content, done)


@pytest.mark.parametrize("kind", FORMATS)
def test_utf_16_without_a_mark_is_named(node, kind):
    text, command, _ = FORMATS[kind]
    for encoding in "utf-16-le", "utf-16-be":
        done = run(node, command, text.encode(encoding))
        assert done.returncode != 0 and b"UTF-16 without a byte order mark" in done.stderr, done
