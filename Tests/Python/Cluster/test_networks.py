"""The defaults of `cluster init` and `join` on two machines, which are network namespaces."""

import json
import subprocess

import pytest
from live_nodes import BINARY, ENVIRONMENT, PATIENCE

ISOLATED = ["unshare", "--net", "--uts", "--pid", "--mount-proc", "--kill-child"]
MACHINES = """
mount -t tmpfs none /run
ip netns add other
ip link add first type veth peer name second netns other
first() { hostname a; HERO_DATA_DIR=a "$@"; }
second() { hostname b; HERO_DATA_DIR=b ip netns exec other "$@"; }
connect() {
  machine=$1; shift
  for address; do $machine ip address add "$address" dev $machine $(case $address in *:*) echo nodad; esac); done
}
ready() { until $1 "$0" health --ready >&2; do sleep 0.1; done; }
start() { $1 "$0" node 2> $1.log & ready $1; }
for machine in first second; do $machine sh -c "ip link set lo up; ip link set $machine up"; done
until ip link show first | grep -q 'state UP' && second ip link show second | grep -q 'state UP'; do sleep 0.1; done
form() {
  token=$(first "$0" cluster init "$@" | grep -o 'hero1-.*')
  start first
  second "$0" cluster join --sqlite "$token" >&2
  start second
}
report() {
  first "$0" job run --require node=b true
  api=$(first "$0" cluster members --json | grep -o 'https://[^"]*' | tail -n 1)
  "$0" cluster members --json --endpoint "$api" --ca-file a/ca.pem --secret-file a/admin.secret
}
"""


def addresses(sandbox, script):
    """Runs a script on the two machines, and returns what each then advertises."""
    if subprocess.run([*ISOLATED, "ip", "link", "add", "type", "veth"], capture_output=True).returncode:
        pytest.skip("network namespaces need root and veth")
    options = dict(cwd=sandbox.path, env=ENVIRONMENT | {"HERO_JOBS_CONTROL_GROUPS": "false"}, timeout=PATIENCE)
    listed = json.loads(
        subprocess.check_output([*ISOLATED, "sh", "-ec", f"{MACHINES}{script}\nreport", BINARY], **options)
    )
    hosts = [member["address"].removesuffix(":7946") for member in listed]
    assert [(member["name"], member["state"], member["api"]) for member in listed] == [
        (name, "alive", f"https://{host}:8082") for name, host in zip("ab", hosts, strict=True)
    ]
    return hosts


@pytest.mark.parametrize(
    "first, second, flags, expected",
    [
        # As in Vagrant, the second machine's first address leads nowhere.
        ("192.0.2.1/24", "10.0.2.15/24 192.0.2.2/24", "", ["192.0.2.1", "192.0.2.2"]),
        ("192.0.2.1/24 fd00::1/64", "192.0.2.2/24 fd00::2/64", "", ["192.0.2.1", "192.0.2.2"]),
        ("fd00::1/64", "fd00::2/64", "", ["[fd00::1]", "[fd00::2]"]),
        (
            "192.0.2.1/24 fd00::1/64",
            "192.0.2.2/24 fd00::2/64",
            "--advertise [fd00::1]:7946",
            ["[fd00::1]", "[fd00::2]"],
        ),
        ("192.0.2.1/24 fd00::1/64", "fd00::2/64", "--cluster [fd00::1]:7946", ["[fd00::1]", "[fd00::2]"]),
    ],
    ids=["IPv4", "both", "IPv6", "advertised-IPv6", "listening-on-IPv6"],
)
def test_defaults_connect_two_machines(sandbox, first, second, flags, expected):
    assert addresses(sandbox, f"connect first {first}; connect second {second}; form {flags}") == expected


EARLY_START = """
connect first 192.0.2.1/24; connect second 192.0.2.2/24; form
until grep -q 'pid=' second.log; do sleep 0.1; done
kill "$(grep -o 'pid=[0-9]*' second.log | cut -c5-)"; wait $!
second ip address flush dev second
second "$0" node 2> second.log &
until second "$0" cluster status 2>&1 | grep -q 'waits for a network address'; do sleep 0.1; done
connect second 192.0.2.3/24
ready second
"""


def test_a_member_that_starts_before_its_network_waits_for_an_address(sandbox):
    assert addresses(sandbox, EARLY_START) == ["192.0.2.1", "192.0.2.3"]


NO_NETWORK = """
first "$0" cluster init --data-dir early 2>&1 | grep -q 'warning: this machine has no network address'
first "$0" cluster init --data-dir deaf --api 0.0.0.0:1 --advertise [fd00::1]:2 2>&1 | grep -q 'accepts no IPv6'
connect first 192.0.2.1/24; connect second 192.0.2.2/24; form
"""


def test_a_token_that_leads_nowhere_comes_with_a_warning(sandbox):
    assert addresses(sandbox, NO_NETWORK) == ["192.0.2.1", "192.0.2.2"]
