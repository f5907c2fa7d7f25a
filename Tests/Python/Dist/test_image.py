"""The image of deploy/Dockerfile, built by buildah and run by Podman."""

from containers import BINARIES, ROOT, build_dockerfile, derive, product_image, run, swift_image, toolchain
from live_nodes import wait_for

HARDENED = ["--read-only", "--read-only-tmpfs=false", "--cap-drop=ALL", "--security-opt=no-new-privileges"]


def start(engine, *arguments):
    node = engine.start(*HARDENED, '--env=HERO_RUNNERS=[{"name": "default"}]', *arguments)
    wait_for("the health check", node.is_healthy)
    return node


def output(node, *arguments):
    return node.hero("job", "run", "--runner", "default", *arguments)


def test_runs_jobs_without_root_or_a_writable_root(engine):
    node = start(engine, product_image())
    assert output(node, "id -u; cat /proc/1/comm").split() == ["10001", "hero-supervisor"]
    assert "Read-only" in output(node, "! touch /var/tmp/file 2>&1")
    assert output(node, "--executor", "python", "print(6 * 7)") == "42"


def test_reaps_orphans(engine):
    node = start(engine, product_image())
    orphan = node.shell("sleep 1 >/dev/null 2>&1 & echo $!")
    wait_for("the orphan to be reaped", lambda: node.attempt("test", "-e", f"/proc/{orphan}").returncode == 1)


def test_drains_and_a_new_container_has_the_result(engine):
    node = start(engine, "--env=HERO_JOBS_DRAIN_SECONDS=600", product_image())
    gate = "/var/lib/hero-supervisor/gate"
    node.hero("job", "create", "--runner=default", "--id=a", f"until [ -e {gate} ]; do sleep 1; done; echo $HERO_NODE")
    node.hero("job", "start", "a")
    wait_for("the job to start", lambda: "running" in node.hero("job", "status", "a"))
    node.signal("TERM")
    wait_for("the health check to fail", lambda: not node.is_healthy())
    node.attempt("touch", gate)
    assert node.wait() == 0
    successor = start(engine, f"--volumes-from={node.name}", product_image())
    assert successor.hero("job", "result", "a") == node.inspect()["Config"]["Hostname"]


def test_stops_while_it_waits_for_the_database(engine):
    node = engine.start(*HARDENED, "--env=HERO_STORE_POSTGRES_URL=host=/nonexistent", product_image())
    wait_for("the first attempt", lambda: "waiting for the database" in node.log())
    assert not node.is_healthy()
    run("podman", "stop", "--time=60", node.name)
    assert node.wait() == 143


def test_source_stage(engine):
    """Runs the default stages, with BINARIES set so that `make dist` does not compile again."""
    swift = derive(swift_image("bookworm"), "ENV BINARIES=/binaries")
    image = build_dockerfile(
        "localhost/hero-supervisor:source", f"--build-arg=SWIFT_IMAGE={swift}", f"-v={toolchain()}:/swift:ro",
        f"-v={BINARIES.resolve()}:/binaries:ro", f"-v={ROOT}/.build/checkouts:/src/.build/checkouts:ro",
    )
    assert output(start(engine, image), "echo built") == "built"
