"""A node behind a delaying proxy, and trials that count the database requests of calls on many items."""

import contextlib
import dataclasses
import functools
import itertools
import time

from delay_proxy import Counts, DelayProxy
from harness import Cluster, merged
from live_nodes import BINARY, KEY, RPCError, job, wait_for

# Requests that a node makes on a timer. They count only if there are more than a timer explains.
PERIODIC = r"^(renew|leases|runners|connections)$"
PERIODIC += r"|^SELECT (s\.identity, s\.revision|DISTINCT j\.runner|sum\(pg_total_relation_size)"
PERIODIC_PER_SECOND = 3
# Requests that any measurement may include, such as those that open a connection or come from a rare timer.
STRAY_REQUESTS = 8


@dataclasses.dataclass(frozen=True)
class Budget:
    # Requests for each further item.
    per_item: float = 0.2
    # Requests in all, for the larger number of items.
    total: int | None = None

    def violations(self, small, large, added_items):
        allowed = self.per_item * added_items + STRAY_REQUESTS
        if large.requests - small.requests > allowed:
            yield f"{added_items} more items may take {allowed:.0f} more requests"
        if self.total is not None and large.requests > self.total:
            yield f"it may take {self.total} requests"
        for direction in ("bytes_up", "bytes_down"):
            # Linear growth is tenfold and quadratic growth a hundredfold. The constant allows for prepared statements.
            if getattr(large, direction) > 20 * getattr(small, direction) + 100_000:
                yield f"{direction} grow faster than the items"


class DistantCluster(Cluster):
    """One node whose database is behind `proxy`. The delay is zero except in measurements."""

    def __init__(self, sandbox, store, config, variables=None):
        self.url, self.numbers = store["postgres"]["url"], itertools.count()
        self.proxy = sandbox.enter_context(DelayProxy.before(self.url))
        store = merged(store, {"postgres": {"url": self.proxy.url(self.url)}})
        super().__init__(sandbox, store, 1, config, variables)
        self.node = self.nodes[0]

    @functools.cached_property
    def peer(self):
        """A second node. It is drained, so that it takes no runners from other trials."""
        self.start(peer := self.add())
        self.node.call("node.drain", node=peer.name)
        return peer

    @contextlib.contextmanager
    def command(self, name, *arguments):
        """Runs the program during the block, and yields the path of its output."""
        variables = {"HERO_ENDPOINTS": self.node.address, "HERO_SECRET": KEY, "TMPDIR": str(self.sandbox.path)}
        process = self.sandbox.spawn(name, [BINARY, *arguments], **variables)
        try:
            yield self.sandbox.path / f"{name}.log"
        finally:
            process.kill()
            process.wait()

    def counts_at_rest(self):
        """Waits for a pause in the traffic, so that the work that follows a response is counted with its call."""

        def counts_if_at_rest():
            earlier = self.proxy.counts()
            time.sleep(0.003 + 2 * self.proxy.delay_ms / 1000)
            counts = self.proxy.counts()
            return not (counts - earlier).without(PERIODIC).by_name and counts

        return wait_for("a pause in the requests", counts_if_at_rest)


class Trial:
    """One run of a scenario with `size` items. Its name is that of its runner, and the prefix of what it creates."""

    def __init__(self, cluster, size, delay_ms):
        self.cluster, self.node, self.size, self.delay_ms = cluster, cluster.node, size, delay_ms
        self.name = f"t{next(cluster.numbers)}"
        self.names = [f"{self.name}-{number}" for number in range(size)]
        self.counts, self.budgets, self.errors = {}, {}, []
        self.node.call("register_runner", name=self.name, queue=self.name)
        self.configure(concurrency=size)

    @contextlib.contextmanager
    def measure(self, row, **budget):
        """Counts the requests of a block. An error in it is noted, so that the other rows are still measured."""
        proxy = self.cluster.proxy
        before, began = self.cluster.counts_at_rest(), time.monotonic()
        proxy.delay_ms = self.delay_ms
        try:
            yield
        except (AssertionError, RPCError) as error:
            self.errors.append(f"{row} failed with {self.size} items: {str(error)[:400]}")
        finally:
            counts = self.cluster.counts_at_rest() - before
            proxy.delay_ms = 0
        explained = PERIODIC_PER_SECOND * (time.monotonic() - began + 1)
        periodic = {name: part for name, part in counts.only(PERIODIC).by_name.items() if part.requests <= explained}
        self.counts[row], self.budgets[row] = counts - Counts.of(periodic), Budget(**budget)

    def measure_call(self, method, note="", /, **params):
        with self.measure(f"{method} {note}".strip()):
            self.call(method, **params)

    def measure_command(self, row, *arguments, **budget):
        """The row's words up to a comma are the start of the command."""
        with self.measure(row, **budget):
            self.node.cli(*row.partition(",")[0].split(), *arguments)

    def call(self, method, /, **params):
        """Also fails if the call has refused one of its items."""
        result = self.node.call(method, **params)
        if method in ("jobs.submit", "jobs.start"):
            refused = [outcome for outcome in result if "error" in outcome]
        else:
            refused = isinstance(result, dict) and result.get("refused")
        assert not refused, f"{method} refused {len(refused)} items, such as {refused[0]}"
        return result

    def call_each(self, method, all_params):
        """Makes the calls in one batch, and returns their results."""
        responses = self.node.batch([(method, params) for params in all_params])
        assert [response["error"] for response in responses if "error" in response][:1] == []
        return [response["result"] for response in responses]

    def configure(self, **settings):
        self.node.call("runner.update", name=self.name, **settings)

    def pause(self):
        self.node.call("runner.pause", name=self.name)

    def job(self, job_id, **fields):
        return job(job_id, self.name, **{"payload": "line\n", "executor": "echo", "context_id": self.name} | fields)

    def jobs(self, suffix="", fields=lambda name: {}):
        """Returns a job for each item. `fields` is a function of the item's name."""
        return [self.job(name + suffix, **fields(name)) for name in self.names]

    def wait_for_jobs(self, status, count):
        def counts():
            return self.node.call("jobs.count", runner=self.name)["counts"]

        wait_for(lambda: f"{count} {status} jobs: {counts()}", lambda: counts()[status] >= count)

    def complete_jobs(self):
        self.call("jobs.submit", jobs=self.jobs())
        self.wait_for_jobs("completed", self.size)

    def lease(self, jobs):
        """Submits the jobs, takes them as a worker would, and returns their leases."""
        self.configure(workers="remote", lease_seconds=600)
        self.call("jobs.submit", jobs=jobs)
        return self.fetch(len(jobs))

    def fetch(self, count):
        leases, params = [], dict(runner=self.name, worker=self.name, features=["files"], wait_seconds=1)

        def fetch_more():
            leases.extend(
                each["lease"] for each in self.call("work.fetch", max=min(count - len(leases), 100), **params)
            )
            return len(leases) == count

        wait_for(f"{count} leases", fetch_more)
        return leases
