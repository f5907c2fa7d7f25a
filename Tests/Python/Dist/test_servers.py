"""gunicorn behind nginx, Redis and Celery, set up by their guides on a confined cluster of three hosts.

The tests of a class share a cluster, and each leaves it complete.
"""

import secrets

import pytest
from hosts import Network, blocks
from live_nodes import STORES, Sandbox, wait_for
from recipes import (
    QUEUE,
    WEB,
    Requests,
    Tasks,
    check_out_shop,
    in_directory,
    install_shop,
    start_nginx,
    start_queue,
    start_web,
)

ALL = ["n1", "n2", "n3"]


@pytest.fixture(scope="class", params=STORES)
def site(request, binary):
    with Sandbox() as sandbox:
        network = Network(sandbox, binary)
        hosts, proxy = network.cluster(request.param), network.host("proxy")
        install_shop([proxy], "first")
        check_out_shop(hosts[0], "first")
        yield hosts, proxy


def installed(hosts):
    return (hosts[0].path / "home/version").read_text()


def install_new_version(hosts):
    check_out_shop(hosts[0], secrets.token_hex(4))
    return installed(hosts)


def pids(copies):
    return {copy["pid"] for copy in copies}


class TestGunicorn:
    @pytest.fixture(scope="class", autouse=True)
    def web(self, site):
        start_web(site[0])
        start_nginx(site[1])

    def test_a_new_version_fails_no_request(self, site):
        hosts, proxy = site
        before = hosts[0].wait_for_copies("web", 2 * ALL)
        with Requests(proxy) as requests:
            requests.wait_for_version(installed(hosts))
            version = install_new_version(hosts)
            hosts[0].run(blocks(WEB, "Deploy")[0])
            requests.wait_for_version(version)
        assert requests.failures == {}
        assert not pids(before) & pids(hosts[0].wait_for_copies("web", 2 * ALL))

    def test_a_broken_version_halts_and_fails_no_request(self, site):
        hosts, proxy = site
        with Requests(proxy) as requests:
            working = installed(hosts)
            check_out_shop(hosts[0], "broken")
            assert hosts[0].attempt(blocks(WEB, "Deploy")[0]).returncode == 1
            requests.wait_for_version(working)
            version = install_new_version(hosts)
            hosts[0].run(blocks(WEB, "Deploy")[0])
            requests.wait_for_version(version)
        assert requests.failures == {}

    @pytest.mark.parametrize("end", ["stop", "kill"])
    def test_a_lost_node_fails_no_get(self, site, end):
        (n1, n2, _), proxy = site
        with Requests(proxy, ["GET"]) as requests:
            requests.wait_for_version(installed([n1]))
            getattr(n2, end)()
            requests.wait_for_version(installed([n1]))
            assert n2.run("ss -Hlnt sport = 8000") == ""
            n2.start()
            n1.wait_for_copies("web", 2 * ALL)
            requests.wait_for_version(installed([n1]))
        assert requests.failures == {}


def test_a_reload_by_signal_fails_no_request(site):
    hosts, proxy = site
    install_shop(hosts, "first")
    start_web(hosts, in_directory)
    start_nginx(proxy)
    before = hosts[0].wait_for_copies("web", 2 * ALL)
    with Requests(proxy) as requests:
        requests.wait_for_version("first")
        install_shop(hosts, "second")
        hosts[0].run("hero-supervisor service signal web HUP")
        requests.wait_for_version("second")
    assert requests.failures == {}
    assert pids(before) == pids(hosts[0].wait_for_copies("web", 2 * ALL))


class TestRedisAndCelery:
    @pytest.fixture(scope="class")
    def url(self, site):
        return start_queue(site[0])

    def test_a_deployment_loses_no_task(self, site, url):
        hosts, client = site
        with Tasks(client, url) as tasks:
            tasks.wait_for_version(installed(hosts))
            version = install_new_version(hosts)
            hosts[0].run(blocks(QUEUE, "Deploy")[0])
            tasks.wait_for_version(version)
        assert tasks.lost() == []
        assert len(tasks.done()) == len(tasks.submitted)

    def test_a_restarted_node_loses_no_task(self, site, url):
        (n1, n2, _), client = site
        with Tasks(client, url) as tasks:
            tasks.wait_for_version(installed([n1]))
            n2.stop()
            n2.start()
            n1.wait_for_copies("celery", ALL)
        assert tasks.lost() == []

    @pytest.mark.parametrize("end", ["stop", "kill"])
    def test_redis_stays_with_its_data(self, site, url, end):
        (n1, _, n3), client = site
        assert client.run(f"redis-cli -u {url} set {end} kept") == "OK"
        # An unpinned service runs on its runner's owner. Once it has moved, Redis would have moved too.
        n1.run("hero-supervisor runner move shop n3; hero-supervisor service create witness -r shop 'sleep 600'")
        n1.wait_for_copies("witness", ["n3"])
        getattr(n3, end)()
        wait_for("the witness to move", lambda: n1.healthy_nodes("witness") in (["n1"], ["n2"]))
        n1.run("hero-supervisor service delete witness")
        assert [copy for copy in n1.service("redis")["copies"] if copy["node"] != "n3"] == []
        n3.start()
        n1.wait_for_copies("redis", ["n3"])
        assert client.run(f"redis-cli -u {url} get {end}") == "kept"

        n1.wait_for_copies("celery", ALL)
        with Tasks(client, url) as tasks:
            tasks.wait_for_version(installed([n1]))
        assert tasks.lost() == []
