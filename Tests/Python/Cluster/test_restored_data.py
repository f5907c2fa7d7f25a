"""A node starts from an old records file, or from an export of the other kind of store."""

import tarfile

from live_nodes import BINARY, ROOT, Node, job, wait_for
from service_probes import wait_for_state

RUNNERS = {"runners": [{"name": "r"}]}


def test_the_records_file_of_format_1_is_converted_and_leaves_no_copy(sandbox):
    with tarfile.open(ROOT / "Tests/Python/Compatibility/releases/ac63b3cb/sqlite.tar.xz") as archive:
        files = [each for each in archive if each.isfile() and "/records" in f"/{each.name}"]
        old = {each.name[each.name.rindex("records") :]: archive.extractfile(each).read() for each in files}
    node = Node(sandbox, BINARY, "n1", {})
    node.data.mkdir(0o700)
    for name, contents in old.items():
        (node.data / name).parent.mkdir(0o700, exist_ok=True)
        (node.data / name).write_bytes(contents)
    for _ in range(2):
        node.start().stop()
    assert (node.data / "records").read_bytes().startswith(b"hero-supervisor records 2\n")
    assert [path.name for path in node.data.glob("records*")] == ["records"]


def test_a_restore_into_postgresql_keeps_a_halt_and_warns_of_nothing(sandbox, new_store, receiver):
    config, log = RUNNERS | receiver.config, sandbox.path / "tries"
    origin = Node(sandbox, BINARY, "origin", config).start()
    for name in "abcde":
        origin.call("job.run", job=job(name, "r", "true"))
    origin.call("service.create", name="web", runner="r", payload="exec sleep 600")
    wait_for_state(origin, "web")
    origin.call("service.update", name="web", payload=f"echo $HERO_NODE >>{log}; exit 1")
    wait_for_state(origin, "web", "halted")
    origin.stop()
    origin.cli("store", "export", "--output", "backup")

    copy = Node(sandbox, BINARY, "copy", config | {"store": new_store("postgres")})
    copy.cli("store", "import", "backup")
    receiver.is_up = True
    copy.start()
    wait_for("the messages", lambda: set(receiver.accepted) == set("abcde"))
    wait_for(
        "a copy", lambda: any(each["state"] == "healthy" for each in wait_for_state(copy, "web", "halted")["copies"])
    )
    assert "copy" not in log.read_text()
    assert "sequences" not in (sandbox.path / "copy.log").read_text()


def test_an_import_into_a_used_store_reports_no_protocol_floor(sandbox):
    origin, copy = (Node(sandbox, BINARY, name, RUNNERS) for name in ("origin", "copy"))
    for node in origin, copy:
        node.start().stop()
    origin.cli("store", "export", "--output", "backup")
    done = copy.cli("store", "import", "backup")
    assert "record" not in done.stdout
    assert done.stderr == ""
