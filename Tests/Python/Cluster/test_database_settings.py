"""`--node-lease`."""

import json

from harness import PATIENT_PROFILE, Member, sql, wait_for_postgres, wait_until_linked
from test_join import Machine


class ConfiguredMachine(Machine):
    """Takes its node lease from node.json."""

    def launch(self, wrapper=()):
        Member.launch(self, ["env", f"HERO_CLUSTER_PROFILE={PATIENT_PROFILE}", *wrapper])

    @property
    def lease(self):
        return json.loads((self.data / "node.json").read_text())["store"]["postgres"].get("lease_seconds")


def leases_in_force(url):
    return sql(url, "SELECT DISTINCT name, length FROM hero_nodes WHERE NOT is_over ORDER BY name").split()


def test_init_sets_the_node_lease_and_join_copies_it(sandbox, new_store):
    url = new_store("postgres")["postgres"]["url"]
    n1, n2, default = (ConfiguredMachine(sandbox, name) for name in ("n1", "n2", "default"))
    for value in "soon", "2s", "11m":
        assert "--node-lease" in n1.refusal(2, "init", "--postgres", url, "--node-lease", value)
    assert "--postgres" in n1.refusal(2, "init", "--node-lease", "2m")
    default.init("--postgres", url)
    assert default.lease is None

    token = n1.init("--postgres", url, "--node-lease", "3m")
    n1.start()
    n2.join(token).start()
    assert (n1.lease, n2.lease) == (180, 180)
    assert leases_in_force(url) == ["n1|180", "n2|180"]


def test_store_move_sets_the_lease_of_every_node(sandbox, new_store):
    url = new_store("postgres")["postgres"]["url"]
    n1, n2, n3 = (ConfiguredMachine(sandbox, name) for name in ("n1", "n2", "n3"))
    token = n1.init()
    wait_until_linked([n1.start(), n2.join(token).start()])
    n2.run("store", "move", "--postgres", url, "--node-lease", "3m", "--yes")
    wait_for_postgres(n1, n2)
    assert (n1.lease, n2.lease, n3.join(token).lease) == (180, 180, 180)
    assert leases_in_force(url) == ["n1|180", "n2|180"]
