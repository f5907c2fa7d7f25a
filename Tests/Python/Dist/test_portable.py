"""The tarball and the package's files, unchanged, in roots that hold only glibc 2.34 and other old libraries.

The libraries are conda-forge's builds of the versions that RHEL 9 and Ubuntu 22.04 ship, or of slightly older ones.
"""

import http.server
import json
import re
import shutil
import ssl
import subprocess
import threading
from pathlib import Path

import conda_forge
import pytest
from aiosmtpd.controller import Controller
from containers import artifact, run
from live_nodes import PATIENCE, STORES, Sandbox, wait_for

BASE = (
    "sysroot_linux-64=2.34", "libstdcxx-ng=11.2", "libgcc-ng=11.2", "openssl=3.0.0", "pcre2=10.37", "libseccomp=2.4",
)
LIBCURL_7_76 = ("libcurl=7.76.1",)
LIBCURL_7_81 = ("libcurl=7.81", "openssl=3.0")
LIBPQ_13 = ("libpq=13", "openssl=3.0")
LIBPQ_14 = ("libpq=14", "openssl=3.0")
# The tarball brings its own.
FOR_THE_PACKAGE = ("libuv=1.43", "sqlite=3.37.0", "yaml=0.2.2")
NOBODY = 65534
ENTER = f"""
mount --rbind /proc "$0/proc"
mount --rbind /dev "$0/dev"
exec chroot --userspec={NOBODY}:{NOBODY} "$0" /bin/env -i PATH=/usr/bin:/bin HOME=/tmp HERO_DATA_DIR=/srv/data "$@"
"""


class System:
    """A root with BusyBox, the libraries of `BASE` and `packages`, and the tarball or the package in /usr."""

    def __init__(self, sandbox, kind, *packages):
        self.sandbox, self.root, self.node = sandbox, sandbox.path / "root", None
        for name in ("bin", "dev", "etc", "lib64", "proc", "srv", "tmp", "usr"):
            (self.root / name).mkdir(parents=True)
        shutil.chown(self.root / "srv", NOBODY, NOBODY)
        (self.root / "tmp").chmod(0o1777)
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        (self.root / "etc/passwd").write_text(f"nobody:x:{NOBODY}:{NOBODY}::/tmp:/bin/sh\n")
        shutil.copy("/bin/busybox", self.root / "bin")
        run("chroot", self.root, "/bin/busybox", "--install", "-s", "/bin")
        if kind == "tarball":
            run("tar", "-C", self.root / "usr", "--strip-components=1", "-xf", artifact("*.tar.gz"))
        else:
            run("dpkg-deb", "--extract", artifact("*.deb"), self.root)
            packages = (*packages, FOR_THE_PACKAGE)
            # conda-forge has none, and Ubuntu 22.04 has Debian's version.
            shutil.copy("/usr/lib/x86_64-linux-gnu/libwslay.so.1", self.root / "lib64")
        base = conda_forge.prefix(*BASE)
        # Later ones replace the newer libstdc++ and OpenSSL that the earlier ones depend on.
        directories = [conda_forge.prefix(*names) / "lib" for names in packages]
        for directory in (*directories, base / "lib", base / "x86_64-conda-linux-gnu/sysroot/lib64"):
            libraries = [path for path in directory.glob("*.so*") if not re.match(r"lib\w+san\.", path.name)]
            run("cp", "--no-dereference", "--remove-destination", *libraries, self.root / "lib64")
        self.inside = ["unshare", "--mount", "--propagation=private", "sh", "-ec", ENTER, str(self.root)]

    def attempt(self, *arguments):
        command = [*self.inside, "hero-supervisor", *arguments]
        return subprocess.run(command, input="", capture_output=True, text=True, timeout=PATIENCE)

    def hero(self, *arguments):
        return run(*self.inside, "hero-supervisor", *arguments)

    def initialize(self, *flags, store="sqlite"):
        if store == "postgres":
            flags = (*flags, "--postgres", self.sandbox.store(store)["postgres"]["url"])
        addresses = [f"--{name}=127.0.0.1:{self.sandbox.port()}" for name in ("api", "cluster")]
        return self.attempt("cluster", "init", "--name=n1", *addresses, *flags)

    def start(self, *flags, store="sqlite", **settings):
        done = self.initialize(*flags, store=store)
        assert done.returncode == 0, done.stderr
        file = self.root / "srv/data/node.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | settings))
        self.node = self.sandbox.spawn("node", [*self.inside, "hero-supervisor", "node"])
        self.sandbox.callback(self.node.wait, PATIENCE)
        self.sandbox.callback(self.node.terminate)

        def is_ready():
            assert self.node.poll() is None, f"the node exited with status {self.node.returncode}"
            return self.attempt("health", "--ready").returncode == 0

        wait_for("the node", is_ready)

    def loaded(self):
        """Returns the node's libraries by file name. None may come from outside the root."""
        maps = Path(f"/proc/{self.node.pid}/maps").read_text()
        paths = {Path(path) for path in re.findall(r" (/\S+\.so[.\d]*)$", maps, re.M)}
        assert all(path.is_relative_to(self.root) for path in paths), paths
        return {path.name: path for path in paths}

    def has_loaded(self, name, text):
        """Whether the node has loaded a library whose name starts with `name` and whose file contains `text`."""
        return any(text.encode() in path.read_bytes() for file, path in self.loaded().items() if file.startswith(name))


@pytest.fixture
def sandbox():
    with Sandbox() as sandbox:
        yield sandbox


def receive_webhooks(sandbox, certificate=None):
    """Returns a URL, and the list of the bodies that are posted to it."""
    bodies = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(204)
            self.end_headers()

    server = sandbox.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Handler))
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, certificate.with_suffix(".key"))
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    sandbox.callback(server.shutdown)
    return f"{'https' if certificate else 'http'}://127.0.0.1:{server.server_port}/", bodies


def create_webhook_with_ca(system):
    """Returns the list of the bodies that the webhook `private` delivers."""
    certificate = system.root / "etc/receiver.pem"
    run(
        "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=receiver",
        "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", certificate.with_suffix(".key"),
    )
    url, bodies = receive_webhooks(system.sandbox, certificate)
    system.hero("webhook", "create", "private", "--url", url, "--allow-private", "--receiver-ca-file=/etc/receiver.pem")
    return bodies


@pytest.mark.parametrize("kind", ["tarball", "package"])
@pytest.mark.parametrize("store", STORES)
def test_jobs_run_and_survive_a_restart_in_place(sandbox, kind, store):
    system = System(sandbox, kind, LIBPQ_14)
    system.start("--no-confine", store=store)
    assert system.hero("job", "run", "id -un") == "nobody"
    script = "touch /tmp/started; until [ -e /tmp/gate ]; do sleep 0.1; done; echo kept"
    system.hero("job", "submit", "--id=long", script)
    wait_for("the job", (system.root / "tmp/started").exists)
    assert "jobs kept: 1" in system.hero("cluster", "restart", "--local")
    (system.root / "tmp/gate").touch()
    assert system.hero("job", "result", "long") == "kept"

    assert system.has_loaded("libc.so", "release version 2.34")
    assert system.has_loaded("libcrypto.so.3", "OpenSSL 3.0.0 ")
    assert "libstdc++.so.6.0.29" in system.loaded()
    assert ("libpq.so.5.14" in system.loaded()) == (store == "postgres")
    assert system.has_loaded("libsqlite3", "3.37.0") == (kind == "package")


@pytest.mark.parametrize("kind", ["tarball", "package"])
def test_retention_deletes_a_finished_job(sandbox, kind):
    """Its query reads JSON, and SQLite 3.37 has no JSON operators."""
    system = System(sandbox, kind)
    system.start(retention={"max_bytes": 1})
    system.hero("job", "submit", "--id=finished", "true")
    wait_for("the deletion", lambda: "finished" not in system.hero("job", "list"))


def test_a_confined_job_cannot_read_the_keys(sandbox):
    system = System(sandbox, "tarball")
    system.start("--confine")
    assert "Permission denied" in system.hero("job", "run", "! cat /srv/data/admin.secret 2>&1")


@pytest.mark.parametrize("libcurl", [LIBCURL_7_76, LIBCURL_7_81], ids=["7.76", "7.81"])
def test_a_webhook_and_a_mail_are_delivered(sandbox, libcurl):
    mails = []

    class Mailbox:
        async def handle_DATA(self, server, session, envelope):
            mails.append(envelope)
            return "250 OK"

    relay = Controller(Mailbox(), hostname="127.0.0.1", port=sandbox.port(), ready_timeout=PATIENCE)
    relay.start()
    sandbox.callback(relay.stop)
    url, bodies = receive_webhooks(sandbox)
    system = System(sandbox, "tarball", libcurl)
    system.start()
    create = ["webhook", "create", "--allow-private", "--event=job.completed"]
    system.hero(*create, "hook", "--url", url)
    system.hero(*create, "mail", f"--url=smtp://127.0.0.1:{relay.port}", "--from=hero@localhost", "--to=ops@localhost")
    system.hero("job", "run", "--id=announced", "true")
    wait_for("the webhook and the mail", lambda: bodies and mails)
    assert "announced" in bodies[0] and b"announced" in mails[0].content
    assert system.has_loaded("libcurl", libcurl[0].replace("=", " "))


def test_libcurl_7_81_uses_a_stored_ca(sandbox):
    system = System(sandbox, "package", LIBCURL_7_81)
    system.start()
    bodies = create_webhook_with_ca(system)
    system.hero("webhook", "test", "private")
    assert bodies and system.has_loaded("libcurl", "libcurl 7.81")


def test_libcurl_7_76_refuses_a_stored_ca_clearly(sandbox):
    system = System(sandbox, "tarball", LIBCURL_7_76)
    system.start()
    bodies = create_webhook_with_ca(system)
    done = system.attempt("webhook", "test", "private")
    assert done.returncode == 1 and "7.77" in done.stdout + done.stderr and not bodies, done


def test_libpq_13_is_refused_clearly(sandbox):
    system = System(sandbox, "tarball", LIBPQ_13)
    done = system.initialize(store="postgres")
    if done.returncode == 0:
        done = system.attempt("node")
    assert done.returncode in (1, 2) and re.search(r"libpq.*\b14\b", done.stderr), done
