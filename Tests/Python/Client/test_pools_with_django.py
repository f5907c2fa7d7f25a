"""A worker names a connection pool that is smaller than its `--async-concurrency`. No connection is opened."""

import re

from script_case import ScriptCase

SOURCE = """
import django.db
from django.conf import settings

POOLS = {"default": True, "small": {"min_size": 1, "max_size": 2}, "fixed": {"min_size": 3}, "large": {"max_size": 16}}
settings.configure(DATABASES={name: {"OPTIONS": {"pool": pool}} for name, pool in POOLS.items()} | {"plain": {}})
app.task(abs)
"""


class PoolTests(ScriptCase):
    source = SOURCE

    def test_each_small_pool_is_named_once(self):
        self.serve("--async-concurrency", "16", "-c", "2")
        named = re.findall(r"pool of database '(\w+)' has only (\d+) connections for 16 calls", self.worker.log())
        self.assertEqual(named, [("default", "4"), ("small", "2"), ("fixed", "3")])
        self.serve()
        self.assertNotIn("pool of database", self.worker.log())
