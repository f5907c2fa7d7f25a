"""Workers behind each shipped HAProxy configuration keep their jobs while the database is down."""

import functools
import http.client
import ssl
import time

from balancer import TCP_RECIPE, Balancer
from database import outage
from harness import ENDLESS_LEASE, SAFE_LEASE, Cluster, settled, submit, with_lease
from live_nodes import BINARY, KEY, wait_for


def test_renewals_pass_a_balancer_without_a_ready_node(sandbox, new_store, gates):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster = Cluster(sandbox, store, 1)
    [plain] = cluster.nodes
    plain.cli("cluster", "certs", "init", "--out", "tls")
    plain.cli("cluster", "certs", "issue", "localhost", "--authority", "tls", "--ip", "127.0.0.1")
    ca, certificate, key, both = (
        sandbox.path / "tls" / name for name in ("ca.pem", "localhost.pem", "localhost.key", "both.pem")
    )
    both.write_text(certificate.read_text() + key.read_text())
    secure = cluster.add(config={"api": {"tls": {"certificate": str(certificate), "key": str(key)}}})
    secure.connect = functools.partial(http.client.HTTPSConnection, context=ssl.create_default_context(cafile=ca))
    cluster.start(secure)

    recipes = {
        "http": ("haproxy.cfg", "https", plain),
        "https": ("haproxy-https.cfg", "https", secure),
        "compose": ("compose/haproxy.cfg", "http", plain),
        "tcp": (TCP_RECIPE, "https", secure),
    }
    balancers = []
    for name, (recipe, scheme, node) in recipes.items():
        balancers.append(Balancer(sandbox, recipe, [node], both, ca))
        balancers[-1].wait_for(**{node.name: "UP"})
        cluster.runner(name, node, workers="remote", lease_seconds=SAFE_LEASE)
        variables = {"HERO_ENDPOINTS": f"{scheme}://{balancers[-1].address}", "HERO_CA_FILE": str(ca)}
        sandbox.spawn(name, [BINARY, "worker", "--runner", name], HERO_SECRET=KEY, **variables)
        submit(node, gates.job(name, name))
        gates.wait_for_start(name)

    with outage(store):
        wait_for(
            "the balancers to notice the outage",
            lambda: {state for each in balancers for state in each.column("status").values()} <= {"NOLB", "DOWN"},
        )
        time.sleep(SAFE_LEASE)
    gates.open(*recipes)
    for name in recipes:
        assert settled(plain, "job.result", job_id=name) == {"success": f"{name}\n"}
    assert gates.starts() == list(recipes)
