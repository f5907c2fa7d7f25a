"""A confined service keeps resolving names after `sed -i /etc/hosts`, wherever the manual puts private files."""

import json
import re

import pytest
from hosts import DATA, Network, blocks
from live_nodes import ROOT, Sandbox, wait_for

# Each look-up is a new process that opens /etc/hosts again.
RESOLVER = "while :; do getent hosts db renamed; cat /etc/hosts >/dev/null; sleep 0.3; done"


@pytest.fixture
def network(binary):
    with Sandbox() as sandbox:
        yield Network(sandbox, binary)


def resolves_after_an_edit(host, edit="sed -i 's/ db$/ renamed/' /etc/hosts"):
    def log():
        return host.run("hero-supervisor service logs resolver; sleep 0.2")

    host.run(f"hero-supervisor service create resolver '{RESOLVER}'")
    wait_for("a first look-up", lambda: "198.18.0.254" in log())
    host.run(edit)
    return wait_for(log, lambda: re.search("renamed|Permission denied", log()))[0] == "renamed"


def with_configuration(network, path):
    host = network.host("n1")
    host.run("hero-supervisor cluster init")
    settings = (host.root / DATA[1:] / "node.json").read_text()
    host.run(f"install -m 600 -o hero-supervisor /dev/stdin {path}; ln -s {DATA}/* /etc/hero-supervisor", settings)
    host.start("--config", path)
    return host


def test_init_and_join(network):
    hosts = network.cluster("postgres", size=2)
    hosts[0].stop()
    assert resolves_after_an_edit(hosts[1])


def test_the_configuration_that_the_unit_suggests(network):
    path = re.search(r"HERO_CONFIG=(\S+)", (ROOT / "deploy/hero-supervisor.service").read_text())[1]
    assert resolves_after_an_edit(with_configuration(network, path))


def test_the_patroni_recipe(network):
    host = network.host("n1")
    *commands, settings = blocks("operations/postgresql-ha.md", "Connect the nodes")
    host.run(f"umask 077; mkdir nodes; echo {network.database()} > nodes/postgres.url; touch nodes/db-ca.pem")
    host.run("".join(commands) + "rm -r nodes")
    host.configure(json.loads(settings))
    host.start()
    assert resolves_after_an_edit(host)


def test_a_configuration_under_etc_breaks_it(network):
    assert not resolves_after_an_edit(with_configuration(network, "/etc/hero-supervisor/cluster.json"))


def test_but_not_in_a_container(network):
    host = with_configuration(network, "/etc/hero-supervisor/cluster.json")
    host.stop()
    host.run("cp /etc/hosts /run/hosts; mount --bind /run/hosts /etc/hosts")
    host.start("--config", "/etc/hero-supervisor/cluster.json")
    assert resolves_after_an_edit(host, "sed 's/ db$/ renamed/' /run/hosts > edited; cat edited > /run/hosts")
