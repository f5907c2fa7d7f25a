"""Debian's rsyslog with the recipe in deploy/, a server for what it sends, and programs that print on demand."""

import contextlib
import json
import re
import socketserver
import threading
from datetime import datetime

from live_nodes import ROOT, wait_for

JOB_FIELDS = {"time", "node", "job", "runner", "attempt", "stream", "text"}
SERVICE_FIELDS = {"time", "node", "service", "replica", "runner", "stream", "text"}


def parse(line):
    """Returns the object of one line of `log.output_file`, given as bytes without the line feed."""
    assert not re.search(rb"[\x00-\x1f]", line), f"a raw control character in {line[:300]}"
    try:
        pairs = json.loads(line.decode(), object_pairs_hook=list)
    except ValueError as error:
        raise AssertionError(f"{error}: {line[:300]}") from None
    entry = dict(pairs)
    assert len(entry) == len(pairs) and entry.keys() in (JOB_FIELDS, SERVICE_FIELDS), f"wrong fields in {line[:300]}"
    assert datetime.fromisoformat(entry["time"]).tzinfo and "\n" not in entry["text"], line[:300]
    return entry


def select(entries, **fields):
    return [entry for entry in entries if fields.items() <= entry.items()]


def texts(entries, **fields):
    return [entry["text"] for entry in select(entries, **{"stream": "stdout"} | fields)]


def check_lines(actual, expected):
    """Reports only the first difference, because pytest takes minutes to compare long lists."""
    for number, (got, wanted) in enumerate(zip([*actual, None], [*expected, None], strict=False), 1):
        if got != wanted:
            raise AssertionError(f"line {number} of {len(expected)} is {got!r:.200}, not {wanted!r:.200}")


class Rsyslog:
    """Runs the recipe with only its file and its server replaced."""

    def __init__(self, sandbox, file):
        self.messages, self.parsed = [], []
        port, home = self.listen(sandbox), sandbox.path / f"rsyslog-{file.parent.name}"
        home.mkdir()
        recipe = (ROOT / "deploy/rsyslog.conf").read_text()
        drop_in = (ROOT / "deploy/drop-ins/output-file.conf").read_text()
        packaged_file = re.search(r"HERO_LOG_OUTPUT_FILE=(.*)", drop_in)[1]
        for old, new in {packaged_file: file, "logs.example.com": "127.0.0.1", "514": port}.items():
            assert f'"{old}"' in recipe
            recipe = recipe.replace(f'"{old}"', f'"{new}"')
        (home / "recipe.conf").write_text(recipe)
        # Like Debian's /etc/rsyslog.conf, without the machine's inputs.
        (home / "main.conf").write_text(
            f"$WorkDirectory {home}\n$IncludeConfig {home}/recipe.conf\n*.* {home}/syslog\n"
        )
        self.process = sandbox.spawn(home.name, ["/usr/sbin/rsyslogd", "-n", "-iNONE", "-f", home / "main.conf"])

    def listen(self, sandbox):
        messages = self.messages

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                with contextlib.suppress(ConnectionError):
                    for line in self.rfile:
                        # Seven fields of RFC 5424 precede the message.
                        messages.append(line.removesuffix(b"\n").split(b" ", 7)[-1])

        server = sandbox.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        sandbox.callback(server.shutdown)
        return server.server_address[1]

    def entries(self):
        assert self.process.poll() is None, f"rsyslogd exited with status {self.process.returncode}"
        self.parsed += [parse(message) for message in self.messages[len(self.parsed) :]]
        return self.parsed

    def wait_for(self, text, **fields):
        """Returns all entries, once one of them has these fields and ends with the text."""

        def has_arrived():
            return any(entry["text"].endswith(text) for entry in select(self.entries(), **fields))

        wait_for(lambda: f"{text!r} of {fields}; the last entries are {self.entries()[-3:]!r:.2000}", has_arrived)
        return self.entries()


class Printer:
    """A script that prints what the test passes to `print`, each time with one `cat`. Its copies all print the same."""

    def __init__(self, sandbox, name):
        self.path, self.count, self.text = sandbox.path / f"printer-{name}", 0, ""
        self.path.mkdir()
        self.payload = (
            f"cd {self.path}; n=0; while :; do "
            "if [ -e $n ]; then cat $n; n=$((n + 1)); elif [ -e $n.end ]; then exit; else sleep 0.1; fi; done"
        )

    def print(self, text):
        (self.path / "next").write_text(text)
        (self.path / "next").rename(self.path / str(self.count))
        self.count += 1
        self.text += text

    def end(self):
        (self.path / f"{self.count}.end").touch()
