"""The recipes of docs/guides/supervisord.md, on a confined node from `cluster init`."""

import json

import pytest
import yaml
from hosts import DATA, Network, blocks
from live_nodes import Sandbox, wait_for

PAGE = "guides/supervisord.md"
# Stands in for the guide's program. It prints what it was given, and stops only on the guide's signal.
MAILER = """#!/usr/bin/python3
import json, os, resource, select, signal, socket, sys

signal.signal(signal.SIGINT, lambda *_: sys.exit("interrupted"))
facts = {
    "arguments": sys.argv[1:], "directory": os.getcwd(), "umask": os.umask(0), "nice": os.nice(0), "user": os.getuid(),
    "files": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
    "input_ended": bool(select.select([0], [], [], 0)[0]) and not os.read(0, 1),
    **{name: os.environ.get(name) for name in ("MODE", "GREETING")},
}
if "PORT" in os.environ:
    server = socket.create_server(("", int(os.environ["PORT"])))
print(json.dumps(facts), flush=True)
signal.pause()
"""


@pytest.fixture
def host(binary):
    with Sandbox() as sandbox:
        [host] = Network(sandbox, binary).cluster(size=1)
        host.run("install -D -m 755 /dev/stdin /srv/shop/mailer", MAILER)
        yield host


def apply(host, section=None, **changes):
    """Applies the guide's service with the changes of one section."""
    file = yaml.safe_load(blocks(PAGE)[1])
    file["services"]["mailer"] |= (yaml.safe_load(blocks(PAGE, section)[-1]) if section else {}) | changes
    host.run("hero-supervisor apply -f -", yaml.safe_dump(file))


def printed(text):
    return [json.loads(line[line.index("{") :]) for line in text.splitlines() if "{" in line]


def facts(host):
    """Returns what the two copies printed, in the order of their arguments."""

    def found():
        copies = printed(host.run("hero-supervisor service logs mailer"))
        return len(copies) >= 2 and sorted(copies[-2:], key=lambda copy: copy["arguments"])

    return wait_for("the output of both copies", found)


def test_the_translated_program_gets_what_supervisord_gives_it(host):
    host.write("/etc/supervisor/conf.d/mailer.conf", blocks(PAGE)[0])
    host.run("mkdir /var/log/supervisor")
    supervisord = host.spawn("supervisord", "supervisord", "--nodaemon", "-c", "/etc/supervisor/supervisord.conf")

    def found():
        copies = printed(host.attempt("sleep 0.2; cat /var/log/supervisor/mailer-*-stdout*").stdout)
        return len(copies) == 2 and copies

    expected = wait_for("the output under supervisord", found)
    supervisord.terminate()
    apply(host)
    for key in ("arguments", "directory", "MODE"):
        assert [copy[key] for copy in facts(host)] == [copy[key] for copy in expected]
    assert (facts(host)[0]["umask"], facts(host)[0]["input_ended"]) == (0o077, True)
    host.run("hero-supervisor service stop mailer")
    wait_for("the stop signal", lambda: host.run("hero-supervisor service logs mailer").count("interrupted") == 2)


def test_env_file(host):
    host.write("mailer.env", "# A comment\nGREETING='good day'\n")
    apply(host, "Read an env file")
    assert facts(host)[0]["GREETING"] == "good day"


def test_umask(host):
    apply(host, "Set the umask")
    assert facts(host)[0]["umask"] == 0o027


def test_limits(host):
    apply(host, "Set limits")
    node = int(host.run(f"ps -o nice= {host.node.pid}"))
    assert (facts(host)[0]["files"], facts(host)[0]["nice"]) == (4096, min(node + 15, 19))


def test_another_user(host):
    host.stop()
    host.configure(json.loads(blocks(PAGE, "Run as another user")[0]))
    # As systemd does for the drop-in.
    host.run(f"chown -R root: {DATA}; chmod 711 {DATA}")
    host.start(user="root")
    apply(host, "Run as another user")
    assert facts(host)[0]["user"] == int(host.run("id -u www-data"))
    assert host.run("hero-supervisor job run 'id -un'") == "nobody"


def test_a_port_below_1024(host):
    listen = "hero-supervisor job run \"python3 -c \\\"import socket; socket.create_server(('', 80))\\\"\""
    assert "Permission denied" in host.attempt(listen).stderr
    host.run(blocks(PAGE, "Listen on a port below 1024")[0])
    apply(host, count=1, env={"PORT": "80"})
    wait_for("the service to listen", lambda: host.run("ss -Hlnt sport = 80"))
