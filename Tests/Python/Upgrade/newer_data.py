"""A node without a cluster refuses data that it would misread."""

from Compatibility.parts import Stores
from live_nodes import BINARY, Node, Sandbox, job

from .calls import expect
from .cluster import (
    NEW_PROTOCOL,
    NEW_RELEASE,
    OLD_BINARY,
    OLDER_BINARY,
    PREVIOUS_PROTOCOL,
    PREVIOUS_RELEASE,
    expect_refusal,
)


def expect_job(node, binary):
    """Starts and stops the node, and returns its `oldest_release`."""
    node.binary = binary
    expect(node.start().call("job.result", job_id="stored"), {"success": "stored\n"})
    release = node.call("cluster.status")["oldest_release"]
    node.stop()
    return release


def refuse_after_start(node):
    """A start of this version is enough to keep out all but the previous release."""
    node.start().call("register_runner", name="r", queue="r")
    node.call("job.run", job=job("stored", "r", "echo stored"))
    node.stop()
    expect(expect_job(node, BINARY), PREVIOUS_RELEASE)
    expect_refusal(node, OLDER_BINARY, PREVIOUS_PROTOCOL)
    expect_job(node, OLD_BINARY)


def refuse_after_new_job(node):
    node.binary = BINARY
    node.start().cli("job", "run", "--runner", "r", "true")
    node.stop()
    expect_refusal(node, OLD_BINARY, NEW_PROTOCOL)
    expect(expect_job(node, BINARY), NEW_RELEASE)


def refuse_export(source, node):
    """The previous release imports no export of this version, and the floor arrives with the data."""
    source.cli("store", "export", "--output", "export.jsonl")
    done = node.cli("store", "import", "export.jsonl", binary=OLD_BINARY, check=False)
    assert done.returncode != 0 and "has format version 6, but this program reads 1-5" in done.stderr, done
    node.cli("store", "import", "export.jsonl")
    expect_refusal(node, OLD_BINARY, NEW_PROTOCOL)
    expect(expect_job(node, BINARY), NEW_RELEASE)


def check(kind):
    with Sandbox() as sandbox:
        stores = Stores(sandbox)
        source = Node(sandbox, OLDER_BINARY, "n1", {"store": stores.new(kind)})
        refuse_after_start(source)
        refuse_after_new_job(source)
        refuse_export(source, Node(sandbox, BINARY, "n2", {"store": stores.new(kind)}))
        print(f"ok: {kind}: single nodes of both earlier releases refuse newer data, and leave it intact", flush=True)
