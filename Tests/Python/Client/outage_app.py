"""Tasks that call a cluster whose database or node is down."""

import asyncio
import os
import threading
from concurrent.futures import ThreadPoolExecutor

from hero_supervisor import App, AsyncClient, Client, HeroError, Job

app = App("outage", patience=60)


def calls(endpoint, key, prefix):
    remote = App("remote", endpoint=endpoint, key=key)
    child = remote.task(name="child")(lambda number=0: None)
    done, client = remote.get("done"), AsyncClient(endpoint, key)
    blocking = {
        "submit": child.options(id=f"{prefix}-child").submit,
        "map": lambda: child.map([1, 2]),
        "result": done.result,
        "status": done.status,
        "details": done.details,
        "logs": done.logs,
        "stop": done.stop,
        "set_schedule": lambda: remote.set_schedule(prefix, child, every="7d"),
        "delete_schedule": lambda: remote.delete_schedule("absent"),
        "run": lambda: remote.client.run(Job("local", "1", "echo")),
        "upload": lambda: child.options(stdin=os.urandom(8)).submit(),
    }
    return {
        **{name: asyncio.to_thread(call) for name, call in blocking.items()},
        "asubmit": child.asubmit(),
        "amap": child.amap([1, 2]),
        "aresult": done.aresult(),
        "astatus": done.astatus(),
        "astop": done.astop(),
        "async run": client.run(Job("local", "1", "echo")),
        "async submit": client.submit(Job("local", "1", "echo")),
    }


@app.task
async def call_everything(endpoint, key, prefix):
    """Prints a line once clients with their own patience have given up, and returns the calls that failed."""
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(32))
    pending = calls(endpoint, key, prefix)
    results = asyncio.gather(*pending.values(), return_exceptions=True)
    impatient = App("remote", endpoint=endpoint, key=key, patience=5)
    try:
        await impatient.task(name="child")(lambda: None).asubmit()
    except HeroError:
        await asyncio.sleep(7)  # By itself, a wait for a result lasts for ten seconds.
        print("gave up")
    return {name: repr(result) for name, result in zip(pending, await results) if isinstance(result, Exception)}


@app.task
def wait_in_a_thread(endpoint):
    def wait():
        try:
            Client(endpoint, "").status("any")
        except HeroError:
            print("ended")

    threading.Thread(target=wait).start()
    threading.Event().wait()
