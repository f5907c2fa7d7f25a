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
from collections.abc import Mapping, Sequence
from typing import IO, Any, Optional

from . import _task_journal
from ._outcome import Outcome, log
from ._output import Sink
from ._process_group import wait_for_members, warn_of_members
from ._sharing.calls import SharedCalls
from ._task_channel import Decoder, frame
from ._task_signals import INTERRUPT, WAKE

_READ_BYTES = 64 << 10
#: The most that an unprivileged process can make a pipe hold.
_PIPE_BYTES = 1 << 20
_WAKE_SECONDS = 0.1
#: How long a child that has not started gets to exit. It has no task, and a start hook may block for minutes.
_UNSTARTED_GRACE = 1.0


def python_command(module: str, function: str, settings: Mapping[str, Any]) -> list[str]:
    """Returns a command that calls a function of this package in a new interpreter with the same flags and path."""
    path = [os.path.abspath(entry) for entry in sys.path]
    program = f"import sys; sys.path[:] = {path!a}; from hero_supervisor.{module} import {function}; {function}()"
    flags = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
    # That list, which `multiprocessing` uses too, has only some of these.
    flags += [f"-X{name}" if value is True else f"-X{name}={value}" for name, value in sys._xoptions.items()]
    return [sys.executable, *flags, "-u", "-c", program, json.dumps(settings)]


class TaskProcess(asyncio.BufferedProtocol):
    """A child in a session of its own. Its process group ends with it."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._loop = asyncio.get_running_loop()
        self._socket, channel = socket.socketpair()
        lifeline, self._lifeline = os.pipe()
        self._grace: float = settings["stop_grace"]
        inherited = {"channel": channel.fileno(), "lifeline": lifeline}
        self._pipes: dict[str, IO[bytes]] = {}
        with channel, open(lifeline, "rb"), contextlib.ExitStack() as always, contextlib.ExitStack() as on_failure:
            on_failure.callback(os.close, self._lifeline)
            on_failure.callback(self._socket.close)
            self._journal = _task_journal.JournalReader() if _task_journal.IS_SUPPORTED else None
            if self._journal:
                on_failure.callback(self._journal.close)
                inherited["journal"] = self._journal.descriptor
            if settings.get("async_concurrency"):
                # This pipe replaces the other two while calls share the process.
                stray, inherited["stray"] = os.pipe()
                always.callback(os.close, inherited["stray"])
                self._pipes["stray"] = on_failure.enter_context(open(stray, "rb"))
            self._process = subprocess.Popen(
                python_command("_task_child", "main", {**settings, **inherited}),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                pass_fds=list(inherited.values()),
                start_new_session=True,
            )
            on_failure.pop_all()
        assert self._process.stdout and self._process.stderr
        self._pipes.update(stdout=self._process.stdout, stderr=self._process.stderr)
        self._output: Optional[Sink] = None
        #: The outputs of a window's calls, until `close_window`. The pipes are not read meanwhile.
        self._window: Sequence[Sink] = ()
        self._finished: list[Outcome] = []
        self._paused: set[str] = set()
        #: Whether the journal may have the outcome of the call that is running.
        self._may_be_journaled = False
        self._buffer, self._decoder = bytearray(_READ_BYTES), Decoder()
        self._unsent: list[Mapping[str, Any]] = []
        self.shared = SharedCalls(self._send_soon, self._kill, self._grace)
        #: The failures that the process could not log before it died, and whether it has logged an interruption.
        self.deaths: list[dict[str, Any]] = []
        self._has_logged = False
        #: The changes of shared calls that were undone, until the worker has logged them.
        self.undone: list[str] = []
        self._response: asyncio.Future[Outcome] = self._loop.create_future()
        self._ended = asyncio.Event()
        #: The CPU time that was used before the current task.
        self._cpu_seconds = 0.0
        self.is_usable = True
        self._has_started = False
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
        """Waits until the child has imported the app and run its start hooks, and returns its first line."""
        self._transport, _ = await self._loop.create_unix_connection(lambda: self, sock=self._socket)
        first = await self._response
        if "start_error" in first:
            raise ChildProcessError(first["start_error"])
        if "error" in first:
            raise ChildProcessError(f"cannot start the app: {first['error']}")
        self._has_started = True
        return first

    def run(self, request: Mapping[str, Any], output: Optional[Sink]) -> asyncio.Future[Outcome]:
        self._output, self._response = output, self._loop.create_future()
        if output:
            self.shared.admit(output)
        self._send(request)
        return self._response

    def run_window(
        self, requests: Sequence[Mapping[str, Any]], outputs: Sequence[Sink], deadline: float
    ) -> asyncio.Future[Outcome]:
        """Runs calls in order. The response is about the first that is not among the result of `close_window`.

        :param deadline: the `time.monotonic` time after which no further call starts.
        """
        assert self._journal
        self._journal.clear()
        for output in outputs:
            self.shared.admit(output)
        self._window = outputs
        return self.run({"window": requests, "deadline": deadline}, None)

    def close_window(self) -> list[Outcome]:
        """Returns the outcomes of the calls that have succeeded. Call it after the deadline, or after the response."""
        self._read_journal()
        finished, self._finished = self._finished, []
        return finished

    def _read_journal(self) -> None:
        if not (self._window and self._journal):
            return
        outputs, self._window, self._may_be_journaled = self._window, (), True
        self._finished, stdout, stderr = self._journal.read(), 0, 0
        for outcome, output in zip(self._finished, outputs):
            self._output = output
            stdout_end, stderr_end = outcome.pop("unread")
            if stdout_end > stdout:
                stdout += self._read("stdout", stdout_end - stdout)
            if stderr_end > stderr:
                stderr += self._read("stderr", stderr_end - stderr)
            self._note_usage(outcome)
        self.tasks_run += len(self._finished)
        self._output = outputs[len(self._finished)]
        while self._paused:
            self._watch(self._paused.pop())

    def _send(self, *messages: Mapping[str, Any]) -> None:
        messages, self._unsent = (*self._unsent, *messages), []
        if messages and self.is_usable:
            self._transport.write(frame(messages))

    def _send_soon(self, message: Mapping[str, Any]) -> None:
        """Calls that start together wake the child once."""
        if not self._unsent:
            self._loop.call_soon(self._send)
        self._unsent.append(message)

    def _kill(self) -> None:
        self.is_usable = False
        self._signal(signal.SIGKILL)

    def terminate(self, cause: str) -> None:
        """Ends the task that runs alone. Its response arrives when the process is gone."""
        if self.is_usable and not self._response.done():
            self._send({"cancel": cause})
            self._signal(signal.SIGTERM)  # For its subprocesses; the child ignores it.
            os.kill(self._process.pid, INTERRUPT)
            self._loop.call_later(_WAKE_SECONDS, self._keep_waking)
            self._retire()

    def _keep_waking(self) -> None:
        if not self._ended.is_set():
            os.kill(self._process.pid, WAKE)
            self._loop.call_later(_WAKE_SECONDS, self._keep_waking)

    def kill_after(self, seconds: float) -> None:
        self._loop.call_later(seconds, self._kill_late)

    def _kill_late(self) -> None:
        if not self._ended.is_set():
            warn_of_members(self._process.pid)
            self._signal(signal.SIGKILL)

    async def close(self) -> None:
        if self.is_usable:
            self._retire()
        await self._ended.wait()

    def get_buffer(self, sizehint: int) -> bytearray:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        for message in self._decoder.feed(self._buffer[:nbytes]):
            if "call" in message:
                self._handle_shared(message.pop("call"), message)
            elif self.is_usable:
                self._handle(message)
            elif "error" in message:
                self._has_logged = True

    def _handle_shared(self, number: int, message: dict[str, Any]) -> None:
        if "stream" in message:
            output = self.shared.write(number, message["stream"], message["data"].encode("latin-1"))
            if output and output.is_congested and self._transport.is_reading():
                # A short pause slows the writer without holding back the outcomes of other calls.
                self._transport.pause_reading()
                self._loop.call_later(0.01, self._transport.resume_reading)
            return
        # The largest size counts, so that a process that is over its limit stays closed to new calls.
        self.resident_bytes = max(self.resident_bytes, message.pop("resident_bytes", 0))
        self.is_spent |= self.shared.has_too_many_secrets
        self.tasks_run += 1
        self.shared.finish(number, message)

    def _handle(self, message: dict[str, Any]) -> None:
        if "warning" in message:
            log.warning("%s", message["warning"])
            return
        if "undone_after_sharing" in message:
            self._cpu_seconds = message["total_cpu_seconds"]
            self.undone += message["undone_after_sharing"]
            return
        self._read_journal()
        if _task_journal.WINDOW_OVER in message:
            message = self._late_outcome() or message
        if _task_journal.WINDOW_OVER in message:
            self._output = None
        else:
            self._note_usage(message)
        self.is_spent = message.pop("is_spent", False) or self.shared.has_too_many_secrets
        self.tasks_run += self._output is not None and "is_unknown" not in message
        self._respond(message)

    def _note_usage(self, outcome: Outcome) -> None:
        self._cpu_seconds = outcome.pop("total_cpu_seconds", 0)
        self.resident_bytes = outcome.pop("resident_bytes", 0)

    def _late_outcome(self) -> Optional[Outcome]:
        """Returns the outcome of a call that has succeeded since its window was closed."""
        for outcome in self._journal.read() if self._may_be_journaled and self._journal else ():
            del outcome["unread"]
            return outcome
        return None

    def _retire(self) -> None:
        self.is_usable = False
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)  # An idle child exits, and runs its `atexit` handlers.
        self.kill_after(self._grace if self._has_started else _UNSTARTED_GRACE)

    def _respond(self, outcome: Outcome) -> None:
        for name in self._pipes if self._readable.poll(0) else ():
            for _ in range(_PIPE_BYTES // _READ_BYTES):
                if self._read(name) < _READ_BYTES:
                    break
        self._output, self._may_be_journaled = None, False
        if not self._response.done():
            self._response.set_result(outcome)

    def _watch(self, name: str) -> None:
        if not self._ended.is_set():
            self._loop.add_reader(self._pipes[name], self._on_readable, name)

    def _on_readable(self, name: str) -> None:
        if self._window:
            self._loop.remove_reader(self._pipes[name])
            self._paused.add(name)
        elif self._output and self._output.is_congested:
            # The full pipe blocks the task until the upload has caught up.
            self._loop.remove_reader(self._pipes[name])
            self._loop.call_later(0.01, self._watch, name)
        else:
            self._read(name)

    def _read(self, name: str, size: int = _READ_BYTES) -> int:
        try:
            data = os.read(self._pipes[name].fileno(), size)
        except BlockingIOError:
            return 0
        if not data:
            self._loop.remove_reader(self._pipes[name])
        elif self._output and name != "stray":
            self._output.write(name, data)
        else:
            self.shared.write_stray(name, data)
        return len(data)

    def _signal(self, number: int) -> None:
        if not self._ended.is_set():
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, number)

    def _wait_for_exit(self) -> None:
        # The child stays a zombie, so that its group's ID cannot be reused before the last signal.
        os.waitid(os.P_PID, self._process.pid, os.WEXITED | os.WNOWAIT)
        wait_for_members(self._process.pid)
        warn_of_members(self._process.pid)
        with contextlib.suppress(RuntimeError):  # The loop has closed.
            self._loop.call_soon_threadsafe(self._reap)

    def _reap(self) -> None:
        self._kill()
        with contextlib.suppress(OSError):  # Calls may have ended just before the process.
            while count := self._socket.recv_into(self._buffer, 0, socket.MSG_DONTWAIT):
                self.buffer_updated(count)
        self._read_journal()
        _, status, usage = os.wait4(self._process.pid, 0)
        code = self._process.returncode = os.waitstatus_to_exitcode(status)
        self._ended.set()
        outcome: Outcome = {"cpu_seconds": max(usage.ru_utime + usage.ru_stime - self._cpu_seconds, 0)}
        outcome["peak_memory_bytes"] = usage.ru_maxrss * 1024
        death: Outcome = {"is_unlogged": not self._has_logged}
        if code < 0:
            death.update(error=f"the task's process was killed by signal {-code}", cause="signal")
        else:
            death.update(error=f"the task's process exited with status {code}", exit_status=code)
        if late := self._late_outcome():
            self._note_usage(late)
        self._respond(late or {**outcome, **death})
        self.shared.end_all(death)
        os.close(self._lifeline)
        if self._journal:
            self._journal.close()
        for pipe in self._pipes.values():
            self._loop.remove_reader(pipe)
            pipe.close()
