"""The calls behind the first page of each dashboard view, for `growth`, and the plans of their statements."""

import datetime
import re
from typing import Any

from . import filling, plans

ARRAY_JOBS = 200
FIELDS = ["runner", "status", "created_at", "started_at", "completed_at", "command"]


def calls(since: str) -> dict[str, tuple[str, dict[str, Any]]]:
    return {
        "jobs.overview": ("jobs.overview", {}),
        "jobs.count": ("jobs.count", {}),
        "jobs.count runner": ("jobs.count", {"runner": "r3"}),
        "jobs.count created_from, up to 100": ("jobs.count", {"created_from": since, "limit": 100}),
        "jobs.count caller_id, up to 100": ("jobs.count", {"caller_id": "caller-3", "limit": 100}),
        "jobs.count of one array": ("jobs.count", {"context_id": "array", "limit": 1_000_000}),
        "jobs.query with commands": ("jobs.query", {"fields": FIELDS, "limit": 50}),
        "jobs.query search": ("jobs.query", {"fields": FIELDS, "limit": 50, "search": "payload"}),
        "jobs.query search, none": ("jobs.query", {"fields": FIELDS, "limit": 50, "search": "nowhere"}),
        "get_all_runner_status": ("get_all_runner_status", {}),
        "job.get": ("job.get", {"job_id": "f-1"}),
        "schedule.list, 20 runs": ("schedule.list", {"runs": 20}),
        "worker.list": ("worker.list", {}),
    }


def fill(store: Any, size: int) -> None:
    """Adds one run of the schedule `nightly` for every 50 jobs, and makes an array of the oldest jobs."""
    table, mark = ("jobs", "?") if isinstance(store, filling.SQLite) else ("hero_jobs", "%s")
    copied = "executor, caller_id, context_id, payload, timeout, status, attempt, created_at, updated_at, "
    copied += "completed_at, result" + ("" if table == "jobs" else ", step")
    first = datetime.datetime(2020, 1, 1)
    rows = [
        (f"nightly@{(first + datetime.timedelta(hours=n)).isoformat()}Z", f"f-{50 * n + 1}") for n in range(size // 50)
    ]
    with store.open() as database:
        database.execute("BEGIN")
        database.cursor().executemany(
            f"INSERT INTO {table} (id, seq, runner, {copied}) SELECT {mark}, seq + {size}, 'bench', {copied} "
            f"FROM {table} WHERE id = {mark}",
            rows,
        )
        database.execute(f"UPDATE {table} SET context_id = 'array' WHERE seq <= {ARRAY_JOBS}")
        database.execute("COMMIT")


def show_postgres_plans(store: Any) -> None:
    """The statements of Sources/PostgresJobStore/PostgresJobStore+Survey.swift. Those of SQLite name their indexes."""
    count = "SELECT count(*) FROM (SELECT 1 FROM hero_jobs WHERE {} ORDER BY created_at DESC, seq DESC LIMIT 101) AS x"
    statements = {
        "count": count.format("(status + 0) = 3"),
        "count, runner": f"SELECT ({count.format('runner = r AND status = 3')}) FROM unnest(ARRAY['r3']) AS r",
        "count, context_id": count.format("substr(context_id, 1, 256) = 'array' AND status = 3"),
        "runners with jobs": "SELECT min(runner) FROM hero_jobs WHERE runner > 'r3'",
        "runs of a schedule": """SELECT x.* FROM unnest(ARRAY['nightly@']) AS p CROSS JOIN LATERAL (
            SELECT * FROM hero_jobs WHERE id BETWEEN p || '1970' AND p || '2100' AND NULLIF(left(id, -20) = p, false)
            ORDER BY id DESC LIMIT 20) AS x""",
    }
    with store.open() as connection:
        for words, statement in statements.items():
            plan = connection.execute(f"EXPLAIN (COSTS OFF) {statement}")
            plans.show(words, (re.sub(r"^[ >-]+| on hero_jobs.*", "", line) for (line,) in plan), "Scan|Sort$")
