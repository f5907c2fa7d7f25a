"""Async tasks that share a process. Files in the worker's directory serve as gates and locks."""

import asyncio
import contextlib
import contextvars
import fcntl
import gc
import logging
import os
import signal
import subprocess
import sys
import time
import weakref
from concurrent.futures import ThreadPoolExecutor

from hero_supervisor import App, Retry, current_task

app = App("shared", patience=60)
hooked = contextvars.ContextVar("hooked")
tracked = weakref.WeakSet()
arrivals, background = {}, set()
threads, early_threads = ThreadPoolExecutor(1), ThreadPoolExecutor(1)


@app.on_process_start
def start_a_thread():
    early_threads.submit(int).result()


@app.around_task
def record(task):
    token = hooked.set(task.id)
    yield
    hooked.reset(token)
    if task.name.endswith("echo"):
        print("returned", task.result)


async def opened(gate):
    while not os.path.exists(gate):
        await asyncio.sleep(0.05)


@contextlib.contextmanager
def only_attempt():
    with open(f"{current_task().id}.lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            open(f"{current_task().id}.overlap", "w").close()
        yield


def say(step):
    print(hooked.get(), step, os.environ.get("TOKEN"), os.environ.get("TOKEN", "")[-1:])


async def say_in_halves(step):
    token = os.environ.get("TOKEN", "None")
    sys.stdout.buffer.write(f"{current_task().id} {step} {token[:3]}".encode())
    sys.stdout.flush()
    await asyncio.sleep(0)
    print(token[3:], os.environ.get("TOKEN", "")[-1:])


@app.task(backoff=0)
async def play(steps, end):
    with only_attempt():
        for step in steps:
            await asyncio.sleep(0.002)
            if step == "thread":
                await asyncio.get_running_loop().run_in_executor(None, say, step)
            elif step == "subtask":
                await asyncio.ensure_future(say_in_halves(step))
            else:
                time.sleep(0.002 * (step == "block"))
                say(step)
        logging.warning("logged by %s", current_task().id)
        if end == "stop":
            await asyncio.Event().wait()
        if end == "raise":
            raise KeyError(current_task().id, os.environ.get("TOKEN"))
        if end == "exit":
            await asyncio.ensure_future(leave())
        if end == "retry" and current_task().attempt == 1:
            raise Retry
        return current_task().id


async def leave():
    sys.exit(3)


@app.task
def play_alone(steps, end):
    return asyncio.run(play(steps, end))


@app.task
async def meet(name, count):
    """Ends only if so many calls are in one process at once."""
    present, complete = arrivals.setdefault(name, ([], asyncio.Event()))
    present.append(None)
    if len(present) == count:
        complete.set()
    await complete.wait()
    return current_task().traceparent


@app.task
async def wait(gate):
    print("started")
    await opened(gate)
    return os.getpid()


@app.task
async def echo(variable):
    return os.environ.get(variable)


@app.task
def plain_echo(variable):
    return os.environ.get(variable)


@app.task
async def block(in_thread):
    print("started")
    await asyncio.to_thread(time.sleep, 600) if in_thread else time.sleep(600)


@app.task
async def crash():
    print("last words")
    os.kill(os.getpid(), signal.SIGKILL)


@app.task
async def leave_writers(gate):
    async def write(token):
        await opened(gate)
        print("coroutine", token)

    background.add(asyncio.ensure_future(write(os.environ["TOKEN"])))
    for pool in threads, early_threads:
        pool.submit(asyncio.run, write(os.environ["TOKEN"]))
    await asyncio.to_thread(time.sleep, 0)
    subprocess.Popen(f"until [ -e {gate} ]; do sleep 0.05; done; echo subprocess $TOKEN", shell=True)


@app.task
async def leave_descriptor_writer(gate):
    async def write(token):
        await opened(gate)
        os.write(1, f"descriptor {token}\n".encode())

    threads.submit(asyncio.run, write(os.environ["TOKEN"]))


@app.task
async def print_in_threads():
    threads.submit(print, "own thread", os.environ["TOKEN"]).result()
    threads.submit(contextvars.copy_context().run, print, "with context").result()
    await asyncio.get_running_loop().run_in_executor(None, print, "executor")
    with ThreadPoolExecutor(1) as new:
        new.submit(print, "new thread")


class Large:
    pass


@app.task
async def fail_holding():
    async def inner():
        tracked.add(large := Large())
        raise KeyError(id(large))

    gc.disable()
    tracked.add(large := Large())
    try:
        await asyncio.gather(inner())
    except KeyError as error:
        raise ValueError(id(large)) from error


@app.task
async def count_held():
    return len(tracked)
