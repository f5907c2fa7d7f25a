"""Every table and column is either exported or listed as derived. CatalogTableTests does the same for records.

After a migration, add the new name here. If it holds what a user stored, first carry it in Sources/StoreTransfer.
"""

import contextlib
import sqlite3

from harness import Cluster, sql

JOB = """id runner executor caller_id context_id payload timeout environment options status attempt interruptions
    created_at updated_at started_at completed_at not_before unmet result history
    stdin inputs args artifacts input_from secret_env input_runners"""
# The order of the lines replaces the positions. Processes and leases end with their cluster.
JOB_DERIVED = "seq queue_order pid start_ticks boot_id lease"
OUTPUT = "stdout stderr stdout_dropped stderr_dropped"
EVENT = "at job runner caller_id events trace"

# For each table: the exported columns, and the derived ones.
EXPORTED = {
    "jobs": (JOB, f"{JOB_DERIVED} ended"),
    "incoming": (JOB, f"{JOB_DERIVED} transfer giver"),
    "outputs": (OUTPUT, "seq"),
    "file_chunks": ("data", "hash"),
    "file_sets": ("runner files", "id touched_at"),
    "artifacts": ("job attempt file_set", ""),
    "hero_file_chunks": ("data", "hash"),
    "hero_file_sets": ("runner files", "id touched_at"),
    "hero_artifacts": ("job attempt file_set", ""),
    "pieces": (f"job attempt number {OUTPUT}", ""),
    "incoming_pieces": (f"attempt number {OUTPUT}", "transfer"),
    "runners": ("name queue is_stopped epoch new_owner", "seq"),
    "webhook_outbox": (f"webhook node position {EVENT}", "seq"),
    "hero_jobs": (f"{JOB} {OUTPUT}", f"{JOB_DERIVED} step session node"),
    "hero_pieces": (f"job attempt number {OUTPUT}", ""),
    "hero_runners": ("name queue is_stopped epoch", "seq owner session last_arrival"),
    "hero_records": ("kind name version author is_removed body", "revision"),
    "hero_webhooks": ("webhook node position", "session"),
    # Only the rows that a webhook has not received. The others repeat the jobs' histories.
    "log": (f"seq {EVENT}", ""),
    "hero_log": (f"node seq {EVENT}", ""),
}

DERIVED = {
    "file_uploads": "chunks that no job uses yet",
    "file_uses": "an index of the chunks in each file set",
    "hero_file_uploads": "chunks that no job uses yet",
    "hero_file_uses": "an index of the chunks in each file set",
    "meta": "the file's identity and clock",
    "moved": "decides which node exports a job in transfer",
    "rated_starts": "an import rebuilds the windows of rate limits from the histories",
    "sqlite_sequence": "SQLite's own",
    "hero_log_pruned": "positions in logs that are not exported",
    "hero_nodes": "leases of running nodes",
    "hero_rated_starts": "an import rebuilds the windows of rate limits from the histories",
    "hero_schema": "the schema's version",
    "hero_store": "the database's identity",
}


def test_each_table_and_column_is_exported_or_derived(sandbox, new_store):
    cluster, shared = Cluster(sandbox, {}, size=0), new_store("postgres")
    for store in (shared, new_store("sqlite")):
        node = cluster.add(config={"store": store, "cluster": {"seeds": []}}).start()
        node.stop()
    with contextlib.closing(sqlite3.connect(node.data / "jobs.db")) as database:
        query = "SELECT t.name, c.name FROM sqlite_master AS t, pragma_table_info(t.name) AS c WHERE t.type = 'table'"
        columns = set(database.execute(query))
    query = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'public'"
    columns |= {tuple(row.split("|")) for row in sql(shared["postgres"]["url"], query).splitlines()}

    assert {table for table, _ in columns} == EXPORTED.keys() | DERIVED.keys()
    listed = {(table, column) for table, lists in EXPORTED.items() for column in " ".join(lists).split()}
    assert {(table, column) for table, column in columns if table in EXPORTED} == listed
