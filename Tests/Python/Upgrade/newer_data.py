"""A node without a cluster refuses data that it would misread."""

import hashlib
import json

from Compatibility.parts import Stores
from live_nodes import BINARY, PATIENCE, Node, Sandbox, job

from .calls import expect
from .cluster import OLD_BINARY, OLDER_BINARY, PREVIOUS_RELEASE

# The record that a node writes before it stores anything that the previous release would misread.
FLOOR = {"kind": 8, "name": "10", "version": 1, "author": "n1", "removed": False, "body": ""}


def expect_refusal(node, binary, protocol):
    node.binary = binary
    node.launch()
    status = node.process.wait(PATIENCE)
    log = (node.sandbox.path / f"{node.name}.log").read_text()
    assert status == 2 and f"a newer release: it needs protocol {protocol}," in log, f"exit status {status}"


def expect_job(node, binary):
    """Starts and stops the node, and returns its `oldest_release`."""
    node.binary = binary
    expect(node.start().call("job.result", job_id="stored"), {"success": "stored\n"})
    release = node.call("cluster.status")["oldest_release"]
    node.stop()
    return release


def with_floor(export):
    """Adds the record after the header, and computes the checksums again."""
    header, *lines = map(json.loads, export.splitlines())
    text = b""
    for line in [header, {"record": FLOOR}, *lines]:
        line.pop("mark", None)
        if totals := line.get("checkpoint") or line.get("end"):
            totals["sha256"] = hashlib.sha256(text).hexdigest()
        text += json.dumps(line, separators=(",", ":")).encode().removesuffix(b"}")
        text += b',"mark":"%s"}\n' % hashlib.sha256(text).hexdigest()[:16].encode()
    return text


def refuse_after_start(node):
    """A start of this version is enough to keep out all but the previous release."""
    node.start().call("register_runner", name="r", queue="r")
    node.call("job.run", job=job("stored", "r", "echo stored"))
    node.stop()
    expect(expect_job(node, BINARY), PREVIOUS_RELEASE)
    expect_refusal(node, OLDER_BINARY, 9)
    expect_job(node, OLD_BINARY)


def refuse_after_new_feature(source, node):
    """No feature writes the record yet, so it arrives in an export."""
    path = node.sandbox.path / "export.jsonl"
    source.cli("store", "export", "--output", path)
    path.write_bytes(with_floor(path.read_bytes()))
    node.cli("store", "import", path)
    expect_refusal(node, OLD_BINARY, FLOOR["name"])
    expect(expect_job(node, BINARY), "0.7.0")


def check(kind):
    with Sandbox() as sandbox:
        stores = Stores(sandbox)
        source = Node(sandbox, OLDER_BINARY, "n1", {"store": stores.new(kind)})
        refuse_after_start(source)
        refuse_after_new_feature(source, Node(sandbox, BINARY, "n2", {"store": stores.new(kind)}))
        print(f"ok: {kind}: single nodes of both earlier releases refuse newer data, and leave it intact", flush=True)
