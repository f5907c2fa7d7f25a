"""examples/django-shop on machines that see neither its source nor each other's disks, with customers."""

import contextlib
import http.client
import itertools
import json
import os
import shutil
import subprocess
import threading

import yaml
from harness import WITH_CLIENT, members, settled, sql, wait_until_linked
from live_nodes import BINARY, PATIENCE, ROOT, job, wait_for
from service_probes import wait_for_state
from test_join import Machine, store_flags
from test_services_moves import UNSHARE, needs_mounts

EXAMPLE = ROOT / "examples/django-shop"
NAMES = [f"n{number}" for number in range(1, 5)]
SERVICES = ("shop-web", "shop-workers")
SECRET = "a key for the test"
# Most of the tests' CPU time is Django's start and exit, and a quarter of that is garbage collection.
QUICK_START = "import atexit, gc; gc.set_threshold(500_000); atexit.register(gc.freeze)"
MIGRATION = """from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("shop", "{after}")]
    operations = [migrations.RunSQL("{statement}")]
"""


def replace(path, old, new):
    text = path.read_text()
    assert old in text, f"{path} no longer has {old!r}"
    path.write_text(text.replace(old, new))


class Host(Machine):
    """A machine whose node finds the directories `hidden` empty, if there are mount namespaces."""

    def __init__(self, sandbox, name, hidden):
        super().__init__(sandbox, name)
        self.web_port, self.hidden = sandbox.port(), hidden

    def launch(self, wrapper=()):
        mounts = "".join(f"mount -t tmpfs none {path} && " for path in self.hidden)
        super().launch([] if needs_mounts.args[0] else [*UNSHARE, "sh", "-c", f'{mounts}exec "$@"', "sh"])

    @property
    def is_up(self):
        return self.process is not None and self.process.poll() is None

    def trees(self):
        """The versions that are on its disk."""
        found = []
        for path in self.data.glob("code/*/code/VERSION"):
            with contextlib.suppress(FileNotFoundError):
                found.append(int(path.read_text()))
        return sorted(found)

    def request(self, path, form=None):
        """Returns the JSON of the web server's response, or None if it is not listening."""
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.web_port, timeout=PATIENCE)) as connection:
            try:
                connection.request("POST" if form else "GET", path, form, headers)
                response = connection.getresponse()
            except ConnectionError:
                return None
            body = response.read()
            assert response.status < 300, f"{path} on {self.name}: {response.status} {body}"
            return json.loads(body)


class Shop:
    """The example's file, without pip, and with fewer copies: a web server on each node, and a worker on n1.

    Each version is a number that its responses, its invoices and its file VERSION name. The steps `prepare`, `migrate`
    and `serve` of a deployment note their starts, and wait while they are held.
    """

    def __init__(self, sandbox, new_store, kind):
        self.sandbox, self.new_store, self.kind = sandbox, new_store, kind
        self.laptop, self.steps = sandbox.path / "laptop", sandbox.path / "steps"
        disks = {name: sandbox.path / name for name in NAMES}
        for path in self.laptop, self.steps, *disks.values():
            path.mkdir()
        # Prepared code is read-only, which would keep a user other than root from deleting it.
        sandbox.callback(subprocess.run, ["chmod", "-R", "u+w", *disks.values()])
        self.spare = [Host(sandbox, name, [self.laptop, *set(disks.values()) - {disks[name]}]) for name in NAMES]
        self.ports = {host.name: host.web_port for host in self.spare}
        self.hosts, self.numbers, self.migrations = [], itertools.count(1), []
        self.turns = itertools.count()
        self.database = new_store("postgres")["postgres"]["url"]
        interpreter = subprocess.check_output([ROOT / "scripts/pypi", "integrations"], text=True)
        self.virtualenv = os.path.dirname(os.path.dirname(interpreter.strip()))
        (sandbox.path / "sitecustomize.py").write_text(QUICK_START)
        #: The versions that the cluster should have as its current and previous releases.
        self.version = self.previous = None

    # Machines

    def found(self, *flags):
        """Sets up the first machine of a cluster with an empty store, without starting it."""
        self.hosts = [self.spare.pop(0)]
        self.token = self.hosts[0].init(*flags, *store_flags(self.new_store(self.kind)))
        return self.hosts[0]

    def join(self):
        host = self.spare.pop(0).join(self.token, "--endpoint", self.live[0].address)
        self.hosts = [*self.hosts, host]
        self.start(host)
        return host

    def start(self, *hosts):
        for host in hosts:
            host.start()
        wait_until_linked(self.hosts)

    def kill(self, host):
        host.process.kill()
        host.process.wait()
        for other in self.live:
            wait_for(f"{host.name} to fail", lambda other=other: members(other)[host.name] == "failed")

    def lose_every_disk(self):
        for host in self.hosts:
            host.stop()
            subprocess.run(["chmod", "-R", "u+w", host.data], check=True)
            shutil.rmtree(host.data)
        self.spare = self.hosts + self.spare

    @property
    def live(self):
        return [host for host in self.hosts if host.is_up]

    def runner(self):
        return settled(self.live[0], "runner.get", name="shop")

    # Versions

    def write(self, migration=None):
        """Writes the next version, and returns its number. `migration` is SQL that all later versions have too."""
        version = next(self.numbers)
        source = self.source(version)
        shutil.copytree(EXAMPLE, source, ignore=shutil.ignore_patterns(".venv", "*.whl", "__pycache__"))
        (source / "hero_supervisor-0-py3-none-any.whl").touch()
        (source / "VERSION").write_text(f"{version}\n")
        replace(source / "shop/urls.py", 'HttpResponse("ok")', f'JsonResponse({{"version": {version}}})')
        replace(source / "shop/tasks.py", 'EUR"', f'EUR, version {version}"')
        self.migrations += [migration] if migration else []
        after = "0001_initial"
        for number, statement in enumerate(self.migrations, 2):
            text, after = MIGRATION.format(after=after, statement=statement), f"{number:04}_step"
            (source / f"shop/migrations/{after}.py").write_text(text)
        (source / "hero.yaml").write_text(yaml.safe_dump(self.definitions(), sort_keys=False))
        return version

    def source(self, version):
        return self.laptop / f"shop-{version}"

    def definitions(self):
        def step(name):
            note = f'echo "$(cat VERSION) $HERO_NODE" >>{self.steps}/{name}'
            return f"{note}; while [ -e {self.steps}/{name}-$(cat VERSION).held ]; do sleep 0.2; done"

        file = yaml.safe_load((EXAMPLE / "hero.yaml").read_text())
        runner, (web, workers) = file["runners"]["shop"], (file["services"][name] for name in SERVICES)
        code, (port, database) = runner["code"], self.database.rpartition(":")[2].split("/")
        code["install"]["command"] = f"ln -s {self.virtualenv} .venv"
        # The script stands for a build.
        code["prepare"] = f"{step('prepare')}; [ ! -e setup.sh ] || . ./setup.sh"
        code["before_update"] = f"{step('migrate')}; {code['before_update']}"
        runner["env"] |= dict(PGHOST="127.0.0.1", PGPORT=port, PGUSER="hero", PGDATABASE=database)
        runner["env"]["PYTHONPATH"] = f"{self.sandbox.path}:{WITH_CLIENT['PYTHONPATH']}"
        runner["env"] |= {f"PORT_{name}": str(port) for name, port in self.ports.items()}
        own_port = "$(printenv PORT_$HERO_NODE)"
        command = web["command"].replace(" --bind 127.0.0.1:8000", "").replace("810$HERO_REPLICA", own_port)
        check = f"{web['check'].replace('810$HERO_REPLICA', own_port)} && {{ {step('serve')}; }}"
        web |= dict(count=1, command=command, check=dict(command=check, timeout=PATIENCE, start_period=PATIENCE))
        command = workers["command"].replace("--concurrency 2", "--concurrency 1")
        workers |= dict(nodes="one", node="n1", count=1, command=command)
        return file

    @contextlib.contextmanager
    def holding(self, step, version):
        gate = self.steps / f"{step}-{version}.held"
        gate.touch()
        try:
            yield
        finally:
            gate.unlink()

    def starts(self, step, version):
        """The names of the nodes on which a step of this version has started, once for each start."""
        lines = (self.steps / step).read_text().splitlines() if (self.steps / step).exists() else []
        return sorted(line.split()[1] for line in lines if line.startswith(f"{version} "))

    # Deployments

    def begin(self, version, through=None):
        return Apply(self, version, through or self.live[0])

    def deploy(self, version):
        """Returns what `apply` has printed."""
        printed = self.begin(version).finish()
        self.expect(version)
        return printed

    def roll_back(self):
        self.live[-1].run("runner", "rollback", "shop")
        self.expect(self.previous)

    def expect(self, version):
        if version != self.version:
            self.version, self.previous = version, self.version

    def copies(self):
        """The process ids of the services."""
        services = [settled(self.live[0], "service.get", name=name) for name in SERVICES]
        return {copy["pid"] for service in services for copy in service["copies"]}

    def wait_for_copies(self):
        wait_for_state(self.live[0], "shop-web", nodes=[host.name for host in self.live])
        wait_for_state(self.live[0], "shop-workers")

    def check(self):
        """Asserts, without waiting, that only `version` runs, and that no deployment is unfinished."""
        assert [host.request("/up") for host in self.live] == [{"version": self.version}] * len(self.live)
        assert (self.order(), self.run_job()) == (self.version, self.version)
        runner = self.runner()
        assert not runner.get("next_release")
        for name in SERVICES:
            assert settled(self.live[0], "service.get", name=name)["release"] == runner["release"], name

    # What customers do. Each method returns the version that has served them.

    def balance(self, path, form=None):
        """Like a load balancer, it passes over a server that does not take the connection."""
        hosts, first = self.hosts, next(self.turns)
        # The second round is for an update that has moved on to the next server meanwhile.
        for index in range(first, first + 2 * len(hosts)):
            if response := hosts[index % len(hosts)].request(path, form):
                return response
        raise AssertionError(f"no server has taken {path}")

    def browse(self):
        return self.balance("/up")["version"]

    def order(self):
        number = self.balance("/orders", "cents=1250")["order"]
        invoice = wait_for(f"the invoice of order {number}", lambda: self.balance(f"/orders/{number}")["invoice"])
        return int(invoice.removeprefix(f"Invoice {number}: 12.50 EUR, version "))

    def run_job(self):
        script = f'test "$SECRET_KEY" = "{SECRET[:5]}""{SECRET[5:]}" && test -x .venv/bin/python && cat VERSION'
        result = self.live[0].call("job.run", job=job(f"job-{next(self.turns)}", "shop", script))
        assert "success" in result, result
        return int(result["success"])

    @contextlib.contextmanager
    def customers(self, *versions, work=True):
        """Fails if a request, a task or a job fails during the block, or gets another version than these.

        Without `work` there are only requests that need no node, for times when the runner is unavailable.
        """
        is_over, seen, errors = threading.Event(), set(), []

        def repeat(action, pause):
            try:
                while True:
                    seen.add((action.__name__, action()))
                    if is_over.wait(pause):
                        return
            except Exception as error:
                errors.append(error)

        loads = [(self.browse, 0.1), *[(self.order, 1), (self.run_job, 1)] * work]
        threads = [threading.Thread(target=repeat, args=load) for load in loads]
        for thread in threads:
            thread.start()
        try:
            yield seen
        finally:
            is_over.set()
            for thread in threads:
                thread.join()
        if errors:
            raise errors[0]
        assert {version for _, version in seen} <= set(versions), seen

    def query(self, statement):
        return sql(self.database, statement)


class Apply:
    """An `apply` in the background."""

    numbers = itertools.count()

    def __init__(self, shop, version, host):
        name = f"apply-{next(self.numbers)}"
        self.log = shop.sandbox.path / f"{name}.log"
        command = [BINARY, "apply", "-f", shop.source(version) / "hero.yaml"]
        self.process = shop.sandbox.spawn(name, command, **host.variables)

    @property
    def printed(self):
        return self.log.read_text()

    def wait_for(self, description, condition):
        def is_reached():
            has_ended = self.process.poll() is not None
            is_true = condition()
            assert is_true or not has_ended, f"apply has ended before {description}:\n{self.printed}"
            return is_true

        wait_for(lambda: f"{description}:\n{self.printed}", is_reached)

    def kill(self):
        assert self.process.poll() is None, self.printed
        self.process.kill()
        self.process.wait()

    def finish(self, succeeds=True):
        wait_for(lambda: f"apply to end:\n{self.printed}", lambda: self.process.poll() is not None, 2 * PATIENCE)
        assert (self.process.returncode == 0) == succeeds, self.printed
        return self.printed
