"""Taking credentials away: API keys, the cluster key and the CA."""

import json
import secrets
import signal
import ssl
import subprocess

import pytest
from harness import links, members
from live_nodes import wait_for
from test_join import DAY, Machine


@pytest.fixture
def machines(sandbox):
    machines = [Machine(sandbox, f"n{number}") for number in (1, 2, 3)]
    for machine in machines:
        machine.variables |= {"HERO_CLUSTER_JOIN_TIMEOUT_SECONDS": "0", "HERO_LOG_LEVEL": "debug"}
    return machines


def reload_keys(machine, keys):
    count = machine.log.count("cluster keys reloaded")
    (machine.data / "cluster.keys").write_text("\n".join(keys))
    machine.process.send_signal(signal.SIGHUP)
    wait_for("the reload", lambda: machine.log.count("cluster keys reloaded") > count)


def test_rotation_keeps_a_removed_node_out(machines, sandbox):
    n1, n2, n3 = machines
    token = n1.init()
    n1.start()
    for machine in (n2, n3):
        machine.join(token).start()
    wait_for("the links", lambda: all(links(machine) == 2 == len(members(machine)) - 1 for machine in machines))
    n3.stop()
    wait_for("n3 to have left", lambda: members(n1)["n3"] == "left")
    n1.run("cluster", "forget", "n3")

    old, new = (n1.data / "cluster.keys").read_text().strip(), secrets.token_hex(32)
    for keys in ([old, new], [new, old], [new]):
        for machine in (n1, n2):
            reload_keys(machine, keys)
    n3.launch()
    wait_for("the refusal", lambda: "another cluster name or key" in n3.log)
    n1.run("secret", "set", "password", "--runner", "default", stdin="hunter2")
    wait_for("the secret", lambda: n2.call("secret.list"))
    assert "n3" not in members(n1) and not n3.call("secret.list") and links(n3) == 0

    n1.run("cluster", "certs", "init", "--out", sandbox.path / "ca")
    old_ca, old_key = n1.files()["ca.pem"], n1.files()["ca.key"]
    new_ca, new_key = ((sandbox.path / "ca" / name).read_bytes() for name in ("ca.pem", "ca.key"))
    for bundle, key in [(old_ca + new_ca, old_key), (new_ca + old_ca, new_key), (new_ca, new_key)]:
        for machine in (n1, n2):
            machine.stop()
            (machine.data / "ca.pem").write_bytes(bundle)
            (machine.data / "ca.key").write_bytes(key)
            machine.start()
            wait_for("the link", lambda: links(n1) == links(n2) == 1)
    n3.stop()
    (n3.data / "cluster.keys").write_text(new)
    seen = len(n3.log)
    n3.launch()
    wait_for("the refusal", lambda: "its certificate" in n3.log[seen:])
    assert links(n3) == 0
    Machine(sandbox, "n4").join(n2.run("cluster", "token", "create").strip())


def test_revoking_a_key_names_what_it_created(machines, sandbox):
    n1 = machines[0]
    n1.init()
    n1.start()
    key = n1.call("key.create", name="ops", scopes=["admin"])["key"]
    live, revoked = (n1.call("token.create", secret=key)["id"] for _ in range(2))
    n1.call("token.revoke", id=revoked)
    n1.call("key.create", secret=key, name="spare", scopes=["admin"])
    listed = json.loads(n1.run("cluster", "token", "list", "--json"))
    assert [token["created_by"] for token in listed] == [None, 'key "ops"', 'key "ops"']
    assert [entry["created_by"] for entry in n1.call("key.list")] == ["admin key 1", 'key "ops"']
    [line] = wait_for("the audit", lambda: [line for line in n1.log.splitlines() if f"token={live}" in line])
    assert "ops" in line and "method=token.create" in line

    variables = n1.variables | {"HERO_SECRET": key}
    warnings = subprocess.run([n1.binary, "key", "revoke", "ops"], env=variables, capture_output=True, text=True).stderr
    assert f"token revoke {live}" in warnings and "key revoke spare" in warnings and revoked not in warnings


def test_an_old_ca_issues_short_certificates(machines):
    n1 = machines[0]
    n1.init()
    n1.age_certificate(300 * DAY, age=600 * DAY)
    for command in (
        "x509 -x509toreq -in data/ca.pem -key data/ca.key -copy_extensions copy -out request",
        "ca -batch -selfsign -config ca.cnf -policy any -md sha256 -rand_serial -outdir . -notext "
        "-keyfile data/ca.key -in request -out data/ca.pem -startdate 200101000000Z -days 3000",
    ):
        subprocess.run(["openssl", *command.split()], cwd=n1.data.parent, check=True)
    (n1.data / "node.pem").write_bytes((n1.data.parent / "aged").read_bytes() + n1.files()["ca.pem"])
    n1.start()
    dates = subprocess.check_output(["openssl", "x509", "-noout", "-dates", "-in", n1.data / "node.pem"], text=True)
    start, end = (ssl.cert_time_to_seconds(line.split("=")[1]) for line in dates.splitlines())
    assert round((end - start) / DAY) == 395
