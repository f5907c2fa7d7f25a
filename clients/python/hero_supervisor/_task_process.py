"""The worker's side of a process that runs tasks."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping
from typing import Any, Optional

from ._outcome import Outcome, log
from ._output import Output
from ._task_signals import INTERRUPT, WAKE

_READ_BYTES = 64 << 10
#: The most that an unprivileged process can make a pipe hold.
_PIPE_BYTES = 1 << 20
_WAKE_SECONDS = 0.1


def python_command(module: str, function: str, settings: Mapping[str, Any]) -> list[str]:
    """Returns a command that calls a function of this package in a new interpreter with the same module path."""
    path = [os.path.abspath(entry) for entry in sys.path]
    program = f"import sys; sys.path[:] = {path!a}; from hero_supervisor.{module} import {function}; {function}()"
    return [sys.executable, "-u", "-c", program, json.dumps(settings)]


class TaskProcess(asyncio.BufferedProtocol):
    """A child in a session of its own. Its process group ends with it."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._loop = asyncio.get_running_loop()
        self._socket, channel = socket.socketpair()
        lifeline, self._lifeline = os.pipe()
        self._grace: float = settings["stop_grace"]
        settings = {**settings, "channel": channel.fileno(), "lifeline": lifeline}
        with channel, open(lifeline, "rb"), contextlib.ExitStack() as on_failure:
            on_failure.callback(os.close, self._lifeline)
            on_failure.callback(self._socket.close)
            self._process = subprocess.Popen(
                python_command("_task_child", "main", settings),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                pass_fds=[channel.fileno(), lifeline],
                start_new_session=True,
            )
            on_failure.pop_all()
        assert self._process.stdout and self._process.stderr
        self._pipes = {"stdout": self._process.stdout, "stderr": self._process.stderr}
        self._output: Optional[Output] = None
        self._buffer, self._received = bytearray(_READ_BYTES), bytearray()
        self._response: asyncio.Future[Outcome] = self._loop.create_future()
        self._ended = asyncio.Event()
        #: The CPU time that was used before the current task.
        self._cpu_seconds = 0.0
        self.is_usable = True
        #: Whether a task has left the process unfit for another.
        self.is_spent = False
        self.tasks_run = self.resident_bytes = 0
        self._readable = select.poll()
        for name, pipe in self._pipes.items():
            self._readable.register(pipe, select.POLLIN)
            os.set_blocking(pipe.fileno(), False)
            self._watch(name)
        threading.Thread(target=self._wait_for_exit, daemon=True).start()

    async def start(self) -> dict[str, Any]:
        """Waits until the child has imported the app, and returns its first line."""
        self._transport, _ = await self._loop.create_unix_connection(lambda: self, sock=self._socket)
        if error := (await self._response).get("error"):
            raise ChildProcessError(f"cannot import the app: {error}")
        return self._response.result()

    def run(self, request: Mapping[str, Any], output: Output) -> asyncio.Future[Outcome]:
        self._output, self._response = output, self._loop.create_future()
        self._transport.write(json.dumps(request).encode() + b"\n")
        return self._response

    def terminate(self) -> None:
        """Ends the running task. Its response arrives when the process is gone."""
        if self.is_usable and not self._response.done():
            self._signal(signal.SIGTERM)  # For its subprocesses; the child ignores it.
            os.kill(self._process.pid, INTERRUPT)
            self._loop.call_later(_WAKE_SECONDS, self._keep_waking)
            self._retire()

    def _keep_waking(self) -> None:
        if not self._ended.is_set():
            os.kill(self._process.pid, WAKE)
            self._loop.call_later(_WAKE_SECONDS, self._keep_waking)

    def kill_after(self, seconds: float) -> None:
        self._loop.call_later(seconds, self._signal, signal.SIGKILL)

    async def close(self) -> None:
        if self.is_usable:
            self._retire()
        await self._ended.wait()

    def get_buffer(self, sizehint: int) -> bytearray:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._received += self._buffer[:nbytes]
        if self._received.endswith(b"\n") and self.is_usable:
            lines = self._received.splitlines()
            self._received.clear()
            for line in lines:
                self._handle(json.loads(line.decode()))

    def _handle(self, message: dict[str, Any]) -> None:
        if "warning" in message:
            log.warning("%s", message["warning"])
            return
        self._cpu_seconds = message.pop("total_cpu_seconds", 0)
        self.resident_bytes = message.pop("resident_bytes", 0)
        self.is_spent = message.pop("is_spent", False)
        self.tasks_run += self._output is not None and "is_unknown" not in message
        self._respond(message)

    def _retire(self) -> None:
        self.is_usable = False
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)  # An idle child exits, and runs its `atexit` handlers.
        self.kill_after(self._grace)

    def _respond(self, outcome: Outcome) -> None:
        for name in self._pipes if self._readable.poll(0) else ():
            for _ in range(_PIPE_BYTES // _READ_BYTES):
                if self._read(name) < _READ_BYTES:
                    break
        self._output = None
        if not self._response.done():
            self._response.set_result(outcome)

    def _watch(self, name: str) -> None:
        if not self._ended.is_set():
            self._loop.add_reader(self._pipes[name], self._on_readable, name)

    def _on_readable(self, name: str) -> None:
        if self._output and self._output.is_congested:
            # The full pipe blocks the task until the upload has caught up.
            self._loop.remove_reader(self._pipes[name])
            self._loop.call_later(0.01, self._watch, name)
        else:
            self._read(name)

    def _read(self, name: str) -> int:
        try:
            data = os.read(self._pipes[name].fileno(), _READ_BYTES)
        except BlockingIOError:
            return 0
        if not data:
            self._loop.remove_reader(self._pipes[name])
        elif self._output:
            self._output.write(name, data)
        else:
            print(data.decode(errors="replace"), end="", file=sys.stderr, flush=True)
        return len(data)

    def _signal(self, number: int) -> None:
        if not self._ended.is_set():
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, number)

    def _wait_for_exit(self) -> None:
        # The child stays a zombie, so that its group's ID cannot be reused before the last signal.
        os.waitid(os.P_PID, self._process.pid, os.WEXITED | os.WNOWAIT)
        with contextlib.suppress(RuntimeError):  # The loop has closed.
            self._loop.call_soon_threadsafe(self._reap)

    def _reap(self) -> None:
        self.is_usable = False
        self._signal(signal.SIGKILL)
        _, status, usage = os.wait4(self._process.pid, 0)
        code = self._process.returncode = os.waitstatus_to_exitcode(status)
        self._ended.set()
        outcome: Outcome = {"cpu_seconds": max(usage.ru_utime + usage.ru_stime - self._cpu_seconds, 0)}
        outcome["peak_memory_bytes"] = usage.ru_maxrss * 1024
        if code < 0:
            self._respond({**outcome, "error": f"the task's process was killed by signal {-code}", "cause": "signal"})
        else:
            self._respond({**outcome, "error": f"the task's process exited with status {code}", "exit_status": code})
        os.close(self._lifeline)
        for pipe in self._pipes.values():
            self._loop.remove_reader(pipe)
            pipe.close()
