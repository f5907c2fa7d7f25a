"""The parts of the check. Each describes one interface of the build as facts."""

import json
import os
import subprocess
import sys
from pathlib import Path

from live_nodes import BINARY, ENVIRONMENT, postgres_program

from . import behaviour, cluster_setup, declarations, stored_data, swift_names
from .recorded import HERE

BUILD = Path(os.environ.get("HERO_BUILD") or BINARY.parent).resolve()
DESCRIBE_PACKAGE = """
import hero_supervisor
from Compatibility.declarations import python_package
print(*python_package(hero_supervisor), sep="\\n")
"""


class Stores:
    """Makes empty stores. Those in PostgreSQL share one server, which starts on first use."""

    def __init__(self, sandbox):
        self.sandbox, self.url, self.count = sandbox, None, 0

    def new(self, kind):
        if kind == "sqlite":
            return self.sandbox.store(kind)
        self.url = self.url or self.sandbox.store(kind)["postgres"]["url"]
        self.count += 1
        create = [postgres_program("psql"), "-X", "-c", f"CREATE DATABASE hero{self.count}", self.url]
        subprocess.check_output(create, env=ENVIRONMENT)
        return {"postgres": {"url": f"{self.url}{self.count}"}}


def flags():
    dump = json.loads(subprocess.check_output([BINARY, "--experimental-dump-help"]))
    return declarations.command_line(dump["command"])


def python(source):
    """Uses a new interpreter, since other tests of this process may have imported or patched the package."""
    variables = {"PYTHONPATH": f"{source.resolve()}/clients/python:{HERE.parent}"}
    command = [sys.executable, "-B", "-c", DESCRIBE_PACKAGE]
    return subprocess.check_output(command, env=os.environ | variables, cwd=HERE.parent, text=True).splitlines()


# These take the source tree.
INTERFACES = {
    "api": lambda _: behaviour.api(BINARY),
    "flags": lambda _: flags(),
    "behaviour": lambda _: behaviour.collect(BINARY),
    "python": python,
    "swift": lambda _: swift_names.collect(BUILD),
}
# These take the directory of a release's fixtures, and `Stores`.
DATA = {
    "config": lambda fixtures, _: behaviour.configuration(BINARY, fixtures),
    "sqlite": lambda fixtures, stores: stored_data.reopened(BINARY, fixtures, stores.new("sqlite")),
    "postgres": lambda fixtures, stores: stored_data.reopened(BINARY, fixtures, stores.new("postgres")),
    "import-sqlite": lambda fixtures, stores: stored_data.imported(BINARY, fixtures, stores.new("sqlite")),
    "import-postgres": lambda fixtures, stores: stored_data.imported(BINARY, fixtures, stores.new("postgres")),
    "init": lambda fixtures, _: cluster_setup.collect(BINARY, fixtures),
}
