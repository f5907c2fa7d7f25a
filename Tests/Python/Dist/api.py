"""Conditions on a cluster in containers."""

import ssl
import urllib.request

from hero_supervisor import Job
from live_nodes import wait_for

# Runs until the test creates the file in its container.
GATED = "touch /tmp/running; until [ -e /tmp/gate ]; do sleep 0.5; done; echo $HERO_NODE"


def responds(url):
    """An HTTP probe as the kubelet makes it: without a key, and without verifying a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with urllib.request.urlopen(url, timeout=5, context=context) as response:
            return response.status == 200
    except OSError:
        return False


def wait_for_members(client, names):
    def is_complete():
        alive = {member.name for member in client.members() if member.state == "alive"}
        return alive == set(names) and "default" in client.list_runners()

    wait_for(f"the members {sorted(names)}", is_complete)


def start_gated_job(client, nodes):
    """Returns the job's id and the name of its node. `nodes` are containers by name."""
    for node in nodes.values():
        node.run("rm", "-f", "/tmp/running", "/tmp/gate")
    job = client.submit(Job("default", GATED, timeout=3600))
    (name,) = wait_for(
        "the job to start",
        lambda: [name for name, node in nodes.items() if node.attempt("test", "-e", "/tmp/running").returncode == 0],
    )
    return job, name
