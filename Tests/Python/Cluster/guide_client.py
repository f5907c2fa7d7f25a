"""Runs jobs concurrently with the loop of docs/guides/core-clients.md, and prints one line of JSON for each outcome.

    .build/pypi/bin/python guide_client.py URL KEY JOBS

A job whose id starts with "plain" gets a single `job.run` without any timeout instead.
"""

import json
import os
import re
import sys
import threading
from pathlib import Path

from jsonrpc_requests import ProtocolError, Server, TransportError

GUIDE = Path(__file__).resolve().parents[3] / "docs/guides/core-clients.md"


def report(run, url, key, job):
    try:
        outcome = Server(url).job.run(secret=key, job=job) if job["id"].startswith("plain") else run(url, key, job)
    except ProtocolError as error:
        outcome = error.server_data["error"]
    except TransportError as error:
        outcome = {"transport": f"{error}: {error.cause}"}
    os.write(sys.stdout.fileno(), json.dumps({job["id"]: outcome}).encode() + b"\n")


def main(url, key, jobs):
    [loop], names = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.S), {}
    exec(loop, names)
    for job in json.loads(jobs):
        threading.Thread(target=report, args=(names["run"], url, key, job)).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
