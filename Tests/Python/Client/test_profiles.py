"""Profiles that the command line saves, as both it and the Python client use them."""

import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from unittest import mock

from cluster import BINARY, Cluster

from hero_supervisor import Client, Unauthorized


def cli(*arguments, stdin="", **options):
    flags = [word for name, value in options.items() for word in ("--" + name.replace("_", "-"), value)]
    return subprocess.run([BINARY, *arguments, *flags], input=stdin, capture_output=True, text=True, timeout=120)


class ProfileTests(unittest.TestCase):
    def setUp(self):
        home = tempfile.TemporaryDirectory(prefix="hero-python-")
        self.addCleanup(home.cleanup)
        self.file = pathlib.Path(home.name, "hero-supervisor/profiles.json")
        self.nowhere = f"unix:{home.name}/api.sock"
        patch = mock.patch.dict(os.environ, XDG_CONFIG_HOME=home.name)
        patch.start()
        self.addCleanup(patch.stop)

    def test_both_clients_send_the_same_key(self):
        cluster = Cluster(1, by_tls=True)
        self.addCleanup(cluster.stop)
        own, data = cluster.endpoints[0], str(cluster.nodes[0].directory)
        # The same node, so that a key that leaks there is accepted.
        foreign = f"unix:{data}/api.sock"
        with Client(own, cluster.key, patience=60, **cluster.options) as client:
            keys = {name: client.call("key.create", {"name": name, "scopes": ["read"]})["key"] for name in "abc"}
        for name in "ab":
            added = cli("profile", "add", name, stdin=keys[name], endpoint=own, secret_file="-", **cluster.options)
            self.assertEqual((added.stdout, added.stderr), (f"added {name}\n", ""))
        os.remove(cluster.options["ca_file"])
        self.assertEqual(cli("profile", "use", "a").stdout, "using a\n")
        self.assertEqual(self.file.stat().st_mode & 0o777, 0o600)
        self.assertNotIn(keys["a"], cli("profile", "list").stdout + cli("profile", "list", "--json").stdout)

        empty = {"HERO_DATA_DIR": str(self.file.parent)}
        for options, variables, expected in [
            ({}, {}, "a"),
            ({}, {"HERO_PROFILE": "b"}, "b"),
            ({"profile": "a"}, {"HERO_PROFILE": "b"}, "a"),
            ({}, {"HERO_SECRET": keys["c"]}, "c"),
            ({"endpoint": own}, empty, "a"),
            ({"endpoint": foreign}, empty, None),
            ({"endpoint": foreign, "profile": "a"}, empty, None),
            ({}, empty | {"HERO_ENDPOINTS": foreign}, None),
            ({}, empty | {"HERO_ENDPOINTS": f"{foreign},{own}"}, None),
            ({}, {"HERO_DATA_DIR": data}, None),
            ({"profile": "b"}, {"HERO_DATA_DIR": data}, "b"),
            ({"profile": "b"}, {"HERO_ENDPOINTS": foreign, "HERO_SECRET": keys["c"]}, "b"),
        ]:
            with self.subTest(options=options, variables=variables), mock.patch.dict(os.environ, variables):
                done = cli("rpc", "key.current", **options)
                self.assertIn(done.returncode, (0, 4), done.stderr)
                self.assertEqual(json.loads(done.stdout)["name"] if done.returncode == 0 else None, expected)
                with Client(patience=60, **options) as client:
                    try:
                        name = client.call("key.current")["name"]
                    except Unauthorized:
                        name = None
                self.assertEqual(name, expected)

    def test_mistakes_change_nothing(self):
        cli("profile", "add", "a", endpoint=self.nowhere)
        cli("profile", "use", "a")
        saved = self.file.read_text()
        for arguments, reason in [
            (["add", "a", "--endpoint", self.nowhere], "already exists"),
            (["add", "a b", "--endpoint", self.nowhere], "letters"),
            (["add", "b"], "--endpoint"),
            (["add", "b", "--endpoint", "ftp://n1"], "ftp://n1"),
            (["add", "b", "--endpoint", "https://n1", "--ca-file", self.file], "--ca-file"),
            (["use", "b"], 'no profile "b"'),
            (["remove", "b"], 'no profile "b"'),
        ]:
            done = cli("profile", *arguments)
            self.assertEqual(done.returncode, 2, arguments)
            self.assertIn(reason, done.stderr)
        self.assertEqual(self.file.read_text(), saved)
        cli("profile", "remove", "a")
        self.assertEqual(json.loads(self.file.read_text()), {"current": None, "profiles": {}})

        for text, mode, reason in [
            ('{"profiles": {}}', 0o600, "no profile"),
            (saved[:-5], 0o600, "not valid JSON"),
            ('{"profiles": {"a": {"endpoints": []}}}', 0o600, 'no valid "endpoints"'),
            (saved, 0o666, "writable by other users"),
        ]:
            self.file.write_text(text)
            self.file.chmod(mode)
            self.assertIn(reason, cli("runner", "list", profile="a").stderr)
            with self.assertRaisesRegex(ValueError, reason):
                Client(profile="a")
