"""`apply` deploys examples/django-shop to nodes with separate disks, through failures and while it has customers.

The tests of one store share a cluster. Each leaves it serving one version from all its nodes.
To save CPU time, the three costliest tests use PostgreSQL too only with HERO_DEPLOY_STORES=all.
"""

import contextlib
import os
import shutil

import pytest
from django_shop import SECRET, Shop, replace
from harness import settled, wait_for_postgres
from live_nodes import STORES, Sandbox, wait_for

only_sqlite = pytest.mark.parametrize("shared", ["sqlite"], indirect=True)
costly = (lambda test: test) if os.environ.get("HERO_DEPLOY_STORES") == "all" else only_sqlite


@pytest.fixture(scope="module", params=STORES)
def shared(request, new_store):
    with Sandbox() as sandbox:
        shop = Shop(sandbox, new_store, request.param)
        first = shop.found().start()
        shop.join()
        version = shop.write()
        assert "secret set shop-secret-key --runner shop" in shop.begin(version).finish(succeeds=False)
        first.run("secret", "set", "shop-secret-key", "--runner", "shop", stdin=SECRET)
        shop.deploy(version)
        yield shop
        for host in shop.live:
            host.stop()


@pytest.fixture
def shop(shared):
    yield shared
    # pytest shows this only for a failed test.
    for host in shared.hosts:
        print(f"--- {host.name}", *host.log.splitlines()[-30:], sep="\n")
    shared.start(*[host for host in shared.hosts if not host.is_up])
    wait_for_copies(shared)


def wait_for_copies(shop):
    """A service is `running` even while a node prepares its code."""
    shop.wait_for_copies()
    wait_for("each server", lambda: settled(shop.live[0], "service.get", name="shop-web")["ready"] == len(shop.live))


def names(hosts):
    return [host.name for host in hosts]


def with_three_nodes(shop):
    if len(shop.hosts) < 3:
        shop.join()
        wait_for_copies(shop)
    return shop.hosts


def test_a_first_deployment_brings_everything_and_a_repeated_one_nothing(shop):
    shop.check()
    shop.query("INSERT INTO shop_order (cents, invoice) VALUES (5, '')")
    scheduled = shop.hosts[1].run("schedule", "trigger", "shop-missed-invoices").strip()
    assert f"0.05 EUR, version {shop.version}" in shop.hosts[1].run("job", "result", scheduled)

    copies, printed = shop.copies(), shop.deploy(shop.version)
    assert "no changes" in printed and "uploading" not in printed
    assert shop.copies() == copies
    assert shop.starts("prepare", shop.version) == names(shop.hosts)
    assert len(shop.starts("migrate", shop.version)) == 1


def test_a_failure_in_prepare_on_one_node_changes_nothing(shop):
    copies, bad, victim = shop.copies(), shop.write(), shop.hosts[-1].name
    (shop.source(bad) / "setup.sh").write_text(f'[ $HERO_NODE != {victim} ] || {{ echo "no compiler" >&2; exit 3; }}')
    with shop.customers(shop.version):
        printed = shop.begin(bad).finish(succeeds=False)
        assert f"on {victim}, prepare failed" in printed and "no compiler" in printed
        wait_for("the failed version to be deleted", lambda: not any(bad in host.trees() for host in shop.hosts))
    assert (shop.copies(), shop.starts("migrate", bad)) == (copies, [])
    shop.check()


def test_a_failed_migration_changes_nothing(shop):
    copies, bad = shop.copies(), shop.write("ALTER TABLE shop_basket ADD note text")
    shop.migrations.pop()
    with shop.customers(shop.version):
        printed = shop.begin(bad).finish(succeeds=False)
    assert "before_update failed" in printed and 'relation "shop_basket" does not exist' in printed
    assert (shop.copies(), len(shop.starts("migrate", bad))) == (copies, 1)
    shop.check()


@costly
def test_a_failed_rollout_is_undone_except_for_its_migration(shop):
    bad = shop.write("CREATE TABLE shop_coupon (code text)")
    replace(shop.source(bad) / "shop/wsgi.py", "import os", "import os, missing_package")
    with shop.customers(shop.version, bad) as seen:
        printed = shop.begin(bad).finish(succeeds=False)
    # The workers of the new version do work, and may write invoices until they are rolled back.
    assert not {("browse", bad), ("run_job", bad)} & seen
    assert "missing_package" in printed and "before_update has changed stays" in printed
    assert shop.query("SELECT count(*) FROM shop_coupon") == "0"
    shop.check()


@costly
def test_a_killed_apply_is_finished_by_the_cluster_and_rolled_back(shop):
    old, new = shop.version, shop.write("ALTER TABLE shop_order ADD note text")
    (shop.source(new) / "catalogue").write_bytes(os.urandom(4_000_000))
    migration, rollout = contextlib.ExitStack(), contextlib.ExitStack()
    with shop.customers(old), shop.holding("prepare", new):
        apply = shop.begin(new)
        apply.wait_for("the upload", lambda: "uploading" in apply.printed)
        apply.kill()
        apply = shop.begin(new)
        apply.wait_for("prepare", lambda: shop.starts("prepare", new) == names(shop.hosts))
        apply.kill()
        assert shop.runner()["next_release"]
        migration.enter_context(shop.holding("migrate", new))
    with migration, shop.customers(old):
        wait_for("the migration", lambda: shop.starts("migrate", new))
        apply = shop.begin(new, through=shop.hosts[1])
        apply.wait_for("the same deployment", lambda: "waiting for deployment" in apply.printed)
        apply.kill()
        rollout.enter_context(shop.holding("serve", new))
    with shop.customers(old, new):
        with rollout:
            wait_for("the rollout", lambda: shop.starts("serve", new))
            assert shop.run_job() == old
        wait_for("the end of the deployment", lambda: not shop.runner().get("next_release"))
    shop.expect(new)
    assert "no changes" in shop.deploy(new)
    shop.check()
    assert (shop.starts("prepare", new), len(shop.starts("migrate", new))) == (names(shop.hosts), 1)

    earlier = shop.starts("prepare", old), shop.starts("migrate", old)
    with shop.customers(old, new):
        shop.roll_back()
    assert shop.version == old
    shop.check()
    assert (shop.starts("prepare", old), shop.starts("migrate", old)) == earlier


@costly
def test_the_later_of_two_applies_waits_and_wins(shop):
    first, second = shop.write(), shop.write()
    with shop.customers(shop.version, first, second):
        with shop.holding("serve", first):
            earlier = shop.begin(first)
            earlier.wait_for("the rollout", lambda: shop.starts("serve", first))
            release = shop.runner()["next_release"]
            later = shop.begin(second, through=shop.hosts[1])
            later.wait_for("its notice", lambda: "waiting for deployment" in later.printed)
            assert (shop.runner()["next_release"], shop.starts("prepare", second)) == (release, [])
        assert f"runs release {release}" in earlier.finish()
        later.finish()
    shop.expect(first)
    shop.expect(second)
    shop.check()


def test_an_empty_machine_only_joins(shop):
    with shop.customers(shop.version):
        with shop.holding("prepare", shop.version):
            newcomer = shop.join()
            wait_for("prepare", lambda: newcomer.name in shop.starts("prepare", shop.version))
            assert shop.run_job() == shop.version and newcomer.request("/up") is None
        wait_for_copies(shop)
    settled(newcomer, "runner.move", name="shop", node=newcomer.name)
    shop.check()
    assert newcomer.trees() == [shop.version]
    assert newcomer.name not in shop.starts("migrate", shop.version)


def test_a_node_that_was_down_catches_up_before_it_serves(shop):
    first, absent, _ = with_three_nodes(shop)
    old, new = shop.version, shop.write()
    settled(first, "runner.move", name="shop", node=first.name)
    absent.stop()
    with shop.customers(old, new):
        with shop.holding("prepare", new):
            apply = shop.begin(new)
            apply.wait_for("the nodes' progress", lambda: "preparing on n1, n3" in apply.printed)
        # With PostgreSQL, the node that has just joined may count as the replacement of the one that left.
        assert f"left for later: {absent.name}" in apply.finish() or shop.kind == "postgres"
    shop.expect(new)
    with shop.customers(new):
        with shop.holding("prepare", new):
            shop.start(absent)
            wait_for("prepare", lambda: absent.name in shop.starts("prepare", new))
            assert [shop.order() for _ in range(3)] == [new] * 3
            assert absent.request("/up") is None
        wait_for_copies(shop)
    settled(absent, "runner.move", name="shop", node=absent.name)
    shop.check()
    wait_for("older versions to be deleted", lambda: all(host.trees() == [old, new] for host in shop.hosts))


def test_a_deployment_outlives_the_loss_of_its_owner_during_the_migration(shop):
    """The migration runs on the first node, to which the workers are pinned."""
    first, owner, _ = with_three_nodes(shop)
    old, new = shop.version, shop.write("CREATE TABLE shop_review (stars int)")
    settled(first, "runner.move", name="shop", node=owner.name)
    with shop.customers(old, new, work=False):
        with shop.holding("migrate", new):
            apply = shop.begin(new)
            apply.wait_for("the migration", lambda: shop.starts("migrate", new) == [first.name])
            shop.kill(owner)
        apply.finish()
    shop.expect(new)
    assert shop.query("SELECT count(*) FROM shop_review") == "0"
    shop.check()
    with shop.customers(new, work=False):
        shop.start(owner)
        wait_for_copies(shop)
    shop.check()
    assert shop.starts("migrate", new) == [first.name]


def test_a_backup_brings_both_releases_to_empty_machines(shop):
    # After a rollback, another would go further back.
    if not shop.previous or shop.previous > shop.version:
        shop.deploy(shop.write())
    backup, recovery = shop.sandbox.path / "backup", shop.sandbox.path / "recovery.json"
    shutil.copy(shop.hosts[0].data / "recovery.json", recovery)
    shop.hosts[1].run("store", "export", "--cluster", "--output", backup)
    migrations = (shop.steps / "migrate").read_text()
    shop.lose_every_disk()

    first = shop.found("--recover", recovery)
    first.run("store", "import", backup)
    first.start()
    wait_for_copies(shop)
    shop.check()
    shop.roll_back()
    shop.join()
    wait_for_copies(shop)
    shop.check()
    assert (shop.steps / "migrate").read_text() == migrations


@only_sqlite
def test_the_code_moves_with_the_store(shop, new_store):
    """The move stops all services for a moment, so there are no customers during it."""
    prepared = shop.starts("prepare", shop.version)
    shop.hosts[0].run("store", "move", "--postgres", new_store("postgres")["postgres"]["url"], "--yes")
    wait_for_postgres(*shop.hosts)
    wait_for_copies(shop)
    assert shop.starts("prepare", shop.version) == prepared
    # The newcomer gets the files from PostgreSQL.
    with shop.customers(shop.version):
        shop.join()
        wait_for_copies(shop)
    shop.check()
