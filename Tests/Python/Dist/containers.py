"""Debian images made with debootstrap, and containers that run them in a private network namespace."""

import contextlib
import ctypes
import functools
import hashlib
import json
import os
import secrets
import shutil
import subprocess
import tempfile
from pathlib import Path

from live_nodes import ENVIRONMENT, ROOT

CACHE = ROOT / ".build/test-dist"
DIST = ROOT / ".build/dist"
BINARIES = ROOT / (os.environ.get("BINARIES") or ".build/release")
SUITES = ("bookworm", "trixie")
CLONE_NEWNET = 0x40000000
# A command prefix for package installs, which need the network that `isolate` leaves.
ONLINE = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{os.open('/proc/self/ns/net', os.O_RDONLY)}"]
# Not in CACHE, because it holds sockets, whose paths are short.
STATE = Path("/run/hero-dist-" + hashlib.sha256(bytes(CACHE)).hexdigest()[:8])
VARIABLES = ENVIRONMENT | {
    "CONTAINERS_CONF": str(STATE / f"{os.getpid()}/containers.conf"),
    "CONTAINERS_STORAGE_CONF": str(STATE / f"{os.getpid()}/storage.conf"),
}


def attempt(*command, env=None, **options):
    return subprocess.run(
        list(map(str, command)), env=VARIABLES | (env or {}), capture_output=True, text=True, timeout=3600,
        **{"input": ""} | options,
    )


def run(*command, **options):
    done = attempt(*command, **options)
    assert done.returncode == 0, f"{done.args}: status {done.returncode}\n{done.stdout[-6000:]}{done.stderr[-6000:]}"
    return done.stdout.strip()


@contextlib.contextmanager
def isolate():
    """Keeps images, bridges, firewall rules and ports apart from the machine's own."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    run("ip", "link", "set", "lo", "up")
    CACHE.mkdir(parents=True, exist_ok=True)
    own = STATE / str(os.getpid())
    own.mkdir(parents=True)
    (own / "storage.conf").write_text(f"""
        [storage]
        driver = "overlay"
        graphroot = "{CACHE}/storage"
        runroot = "{STATE}/storage"
        options.overlay.skip_mount_home = "true"
        """)
    (own / "containers.conf").write_text(f"""
        [containers]
        log_driver = "k8s-file"
        default_ulimits = ["nofile=16384:16384", "nproc=16384:16384"]
        [engine]
        runtime = "runc"
        cgroup_manager = "cgroupfs"
        events_logger = "file"
        tmp_dir = "{STATE}/libpod"
        [network]
        network_backend = "netavark"
        network_config_dir = "{own}/networks"
        """)
    yield
    shutil.rmtree(own)


def artifact(pattern):
    found = list(DIST.glob(pattern))
    assert len(found) == 1, f"expected one {pattern} in {DIST}, found {len(found)}; run make dist"
    return found[0]


def tool(name, package):
    """Returns a program that Debian lacks, from PATH or else from conda-forge."""
    path = shutil.which(name) or CACHE / name / "bin" / name
    if not Path(path).exists():
        assert shutil.which("micromamba"), f"install {name}, or micromamba to get it from conda-forge"
        run(*ONLINE, "micromamba", "create", "-y", "-p", CACHE / name, "-c", "conda-forge", package)
    return path


def has_image(name):
    return attempt("podman", "image", "exists", name).returncode == 0


def build(name, *arguments):
    # Only Docker's format has HEALTHCHECK.
    run(*ONLINE, "buildah", "build", "--format=docker", "--pull-never", "--network=host", "-t", name, *arguments)
    return name


def debian(suite):
    """Returns an image of a minimal Debian."""
    name, root = f"localhost/debian-{suite}", CACHE / suite
    if not root.exists():
        partial = root.with_suffix(".partial")
        run("rm", "-rf", "--one-file-system", partial)
        run(*ONLINE, "unshare", "--mount", "debootstrap", "--variant=minbase", suite, partial)
        partial.rename(root)
    if not has_image(name):
        run("chroot", root, "apt-get", "clean")
        (root / "etc/dpkg/dpkg.cfg.d/unsafe-io").write_text("force-unsafe-io\n")
        # A mirror may need the settings that this machine has for it.
        (root / "etc/apt/apt.conf.d/mirror").write_text(
            run("apt-config", "dump", *(f"Acquire::{key}" for key in ("http", "Check-Valid-Until", "Check-Date")))
        )
        container = run("buildah", "from", "scratch")
        run("cp", "-a", f"{root}/.", run("buildah", "mount", container))
        run("buildah", "config", "--env=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", container)
        run("buildah", "commit", "--rm", "--format=docker", container, name)
    return name


def derive(base, *instructions, files=()):
    """Returns the image that Dockerfile instructions make of `base`, cached by their text and that of `files`."""
    text = "\n".join([f"FROM {base}", *instructions, ""])
    digest = hashlib.sha256(text.encode() + b"".join(file.read_bytes() for file in files))
    name = f"localhost/derived-{digest.hexdigest()[:12]}"
    if not has_image(name):
        with tempfile.TemporaryDirectory() as context:
            Path(context, "Dockerfile").write_text(text)
            for file in files:
                shutil.copy(file, context)
            build(name, context)
    return name


def install(packages):
    return f"RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends {packages}"


def build_dockerfile(name, *options):
    base = f"--build-arg=BASE_IMAGE={debian('bookworm')}"
    return build(name, "--layers", base, *options, "-f", ROOT / "deploy/Dockerfile", ROOT)


@functools.cache
def product_image():
    return build_dockerfile("localhost/hero-supervisor:test", "--target=prebuilt")


def postgres_image():
    """Debian's PostgreSQL, with the variables and the volume of the official image."""
    return derive(
        debian("bookworm"), install("postgresql"), "RUN install -d -m 700 -o postgres /var/lib/postgresql/data",
        "COPY postgres-entrypoint /", "USER postgres", "STOPSIGNAL SIGINT", 'ENTRYPOINT ["/postgres-entrypoint"]',
        files=[ROOT / "Tests/Python/Dist/postgres-entrypoint"],
    )


def toolchain():
    """Returns the directory of this machine's Swift."""
    return Path(json.loads(run("swift", "-print-target-info"))["paths"]["runtimeResourcePath"]).parents[1]


def swift_image(suite):
    """Debian with what Swift needs. Mount `toolchain()` at /swift."""
    needs = "make git g++ libcurl4 libedit2 libncurses6 libsqlite3-0 libxml2"
    return derive(debian(suite), install(needs), "ENV PATH=/swift/bin:$PATH")


class Container:
    def __init__(self, name):
        self.name = name

    def run(self, *command, **options):
        return run("podman", "exec", "-i", self.name, *command, **options)

    def attempt(self, *command):
        return attempt("podman", "exec", self.name, *command)

    def shell(self, script):
        return self.run("bash", "-euc", script)

    def hero(self, *arguments):
        return self.run("hero-supervisor", *arguments)

    def inspect(self):
        return json.loads(run("podman", "container", "inspect", self.name))[0]

    def is_healthy(self):
        assert self.inspect()["State"]["Running"], self.log()
        return attempt("podman", "healthcheck", "run", self.name).returncode == 0

    def signal(self, name):
        run("podman", "kill", "--signal", name, self.name)

    def wait(self):
        return int(run("podman", "wait", self.name))

    def log(self):
        done = attempt("podman", "logs", "--tail=60", self.name)
        return done.stdout + done.stderr


class Engine(contextlib.ExitStack):
    """Removes what a test started. It prints the containers' logs, which pytest shows after a failure."""

    def network(self, subnet):
        name = f"test-{secrets.token_hex(4)}"
        run("podman", "network", "create", "--subnet", subnet, name)
        self.callback(run, "podman", "network", "rm", name)
        return name

    def start(self, *arguments, network="none"):
        container = Container(f"test-{secrets.token_hex(4)}")
        self.callback(attempt, "podman", "rm", "--force", "--volumes", "--time=0", container.name)
        self.callback(lambda: print(container.log()))
        run("podman", "run", "--detach", "--pull=never", "--name", container.name, "--network", network, *arguments)
        return container
