"""How soon people and programs hear of what happens at another node, and how soon a browser shows the dashboard."""
import asyncio
import json
import time

import websockets
from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from ..figures import row
from ..load import job

from .hero import SECRET, Cluster

TELLS_ITS_TIME = "date +%s%N"
PAUSE_SECONDS = 0.02


def measure(options, hosts, stack, home, _):
    cluster = Cluster(
        options.binary,
        home,
        hosts.loopback(2),
        stack,
        runners=[{"name": "bench", "queue": "bench", "node": "n1", "concurrency": 16}],
    )
    count = 10 if options.quick else 100
    events, output = asyncio.run(watch(cluster, count))
    row("from a job's last command to a subscriber at another node", events, "at most 20", " ms")
    row("from a job's write to a follower at another node", output, "at most 50", " ms")
    address = f"http://127.0.0.1:{cluster.nodes[1].port}/"
    row("until a browser has painted the dashboard", paint(address, options.rounds), "at most 300", " ms")


async def watch(cluster, count):
    """Milliseconds until `count` events, and as many lines, had come; all processes have the same clock."""
    owner, another = cluster.nodes
    headers = {"Authorization": f"Bearer {SECRET}"}
    async with websockets.connect(f"ws://127.0.0.1:{another.port}/ws", extra_headers=headers) as client:
        events, took = notifications(client, "events.subscribe", kinds=["job.completed"]), []
        assert "result" in (await anext(events))[1]
        for n in range(count):
            running = asyncio.create_task(
                asyncio.to_thread(
                    owner.rpc, "job.run", {"secret": SECRET, "job": job(f"event-{n}", "shell", TELLS_ITS_TIME)}
                )
            )
            now, event = await anext(events)
            assert event["job"] == f"event-{n}", event
            took.append((now - int((await running)["success"])) / 1e6)

    async with websockets.connect(f"ws://127.0.0.1:{another.port}/ws", extra_headers=headers) as client:
        payload = f"for i in $(seq {count}); do {TELLS_ITS_TIME}; sleep {PAUSE_SECONDS}; done"
        owner.rpc("jobs.submit", {"secret": SECRET, "jobs": [job("writes", "shell", payload)]})
        written = []
        async for now, event in notifications(client, "job.subscribe", job_id="writes"):
            if event.get("event") == "job.output":
                written += [(now - int(line)) / 1e6 for line in event["data"].split()]
            elif event.get("event") == "job.completed":
                break
        assert len(written) == count, written
    return took, written


async def notifications(client, method, **params):
    """The answer to a subscription, then what comes of it, each with when it came."""
    await client.send(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}))
    while True:
        message = json.loads(await asyncio.wait_for(client.recv(), 30))
        now = time.time_ns()
        yield now, message["params"]["result"] if "params" in message else message


def paint(address, rounds):
    """Milliseconds until something of the page was there, each time in a browser that has never seen it."""
    times = []
    for _ in range(rounds):
        options = webdriver.ChromeOptions()
        for word in "--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu":
            options.add_argument(word)
        browser = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        try:
            browser.get(address)
            found = None
            while not found:
                found = browser.execute_script(
                    "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime"
                )
            times.append(found)
        finally:
            browser.quit()
    return times
