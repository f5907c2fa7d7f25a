"""A directory with an application and its `hero.yaml`."""

import json
import re
import subprocess

from live_nodes import ENVIRONMENT

IDLE = "exec sleep 600"
GIT_SETTINGS = ("user.name=Test", "user.email=test@example.com", "commit.gpgsign=false", "protocol.file.allow=always")
GIT = ["git", *(word for setting in GIT_SETTINGS for word in ("-c", setting))]


class Project:
    """Its runner and its file have the given name."""

    def __init__(self, node, name):
        self.node, self.name, self.path = node, name, node.sandbox.path / "projects" / name
        self.file = self.path / "hero.yaml"
        self.write(version="1")

    @classmethod
    def of_test(cls, node, request):
        """Names it after the test. The end of the name tells the test's parameters apart."""
        name = re.sub(r"[\W_]+", "-", request.node.name)[5:]
        return cls(node, (name[:30] + name[30:][-25:]).strip("-"))

    def write(self, files=None, **more):
        for name, text in ((files or {}) | more).items():
            (self.path / name).parent.mkdir(parents=True, exist_ok=True)
            (self.path / name).write_text(text)

    def git(self, *arguments):
        done = subprocess.run([*GIT, "-C", self.path, *arguments], env=ENVIRONMENT, capture_output=True, text=True)
        assert done.returncode == 0, done
        return done.stdout.strip()

    def commit(self, *forced):
        """Commits what Git does not ignore, and the paths `forced`. Returns the commit's id."""
        self.git("init", "--initial-branch=main")
        self.git("add", "--all")
        if forced:
            self.git("add", "--force", *forced)
        self.git("commit", "--allow-empty", "--message=Change")
        return self.git("rev-parse", "HEAD")

    def define(self, code=None, rest=None, **runner):
        """`code=False` leaves the code out. `rest` has the file's other sections."""
        entry = runner if code is False else {"code": {"from": "."} | (code or {})} | runner
        self.file.write_text(json.dumps({"name": self.name, "runners": {self.name: entry}} | (rest or {})))
        return self

    def apply(self, *flags, check=True):
        return self.node.cli("apply", "-f", self.file, *flags, check=check)

    def refusal(self, *flags):
        done = self.apply(*flags, check=False)
        assert done.returncode, done
        return done.stderr

    def run(self, *arguments):
        return self.node.cli("run", "--runner", self.name, *arguments).stdout

    def settings(self):
        return self.node.call("runner.get", name=self.name)

    def service(self, command=IDLE, **fields):
        return {"runner": self.name, "command": command} | fields

    def pid(self, service):
        return self.node.call("service.get", name=service)["copies"][0]["pid"]


def trees(node):
    return {path.name for path in node.data.glob("code/*") if path.is_dir()}
