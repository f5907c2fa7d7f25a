"""The retry of a shared call does not start beside the work that it has left in an executor."""

from script_case import SHARING, ScriptCase

SOURCE = """
import asyncio, os, pathlib, time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from hero_supervisor import current_task

executors = {"thread": ThreadPoolExecutor(), "process": ProcessPoolExecutor(1)}

@app.on_process_start
def start():
    executors["process"].submit(int).result()

def work(name):
    pathlib.Path(f"{name}.running").touch()
    while not os.path.exists(f"{name}.cancelled"):
        time.sleep(0.02)
    time.sleep(1)
    os.remove(f"{name}.running")

@app.task
async def overlaps(kind):
    name = current_task().id
    if current_task().attempt > 1:
        return os.path.exists(f"{name}.running")
    try:
        await asyncio.get_running_loop().run_in_executor(executors[kind], work, name)
    finally:
        pathlib.Path(f"{name}.cancelled").touch()
"""


class OwnExecutorTests(ScriptCase):
    source = SOURCE

    def test_a_retry_waits_for_the_executor(self):
        self.serve(*SHARING)
        options = {"timeout": 2, "retry_on": ["timeout"], "max_attempts": 10, "backoff": {"seconds": 0}}
        jobs = {kind: self.job("overlaps", kind, **options) for kind in ("thread", "process")}
        self.client.submit_many(jobs.values())
        self.assertEqual({kind: self.result(job) for kind, job in jobs.items()}, {"thread": False, "process": False})
