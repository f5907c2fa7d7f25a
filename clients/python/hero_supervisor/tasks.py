"""Python functions that run as jobs."""

from __future__ import annotations

import functools
import importlib
import inspect
import sys
import uuid
from collections.abc import Coroutine, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Callable, Generic, Optional, Protocol, TypeVar, Union, overload

from . import _task_json
from ._sync.client import Client
from .errors import RequestTooBig, rpc_error
from .task_results import TaskGroup, TaskResult
from .types import Job

if TYPE_CHECKING:
    from typing_extensions import ParamSpec
elif sys.version_info >= (3, 10):
    from typing import ParamSpec
else:
    ParamSpec = TypeVar

P = ParamSpec("P")
R = TypeVar("R")
#: What a direct call returns: `R`, or a coroutine for an `async` function.
D = TypeVar("D")

#: The executor of every task's job.
EXECUTOR = "task"
#: The size of one submission. Workers start on the first while the next is sent.
_SUBMIT_JOBS, _SUBMIT_CHARACTERS = 500, 512 << 10


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class App:
    """A set of tasks and the runner that queues them.

    ::

        app = App("maths")

        @app.task
        def add(a: int, b: int) -> int:
            return a + b

    While `python -m hero_supervisor worker MODULE:app` runs, `add.submit(1, 2).result()` returns 3.

    :param options: those of `Client`, such as `profile` or `ca_file`. Nothing connects before the first submission.
    """

    def __init__(
        self,
        runner: str,
        *,
        endpoint: Union[str, Sequence[str], None] = None,
        key: Optional[str] = None,
        **options: Any,
    ) -> None:
        self.runner = runner
        self.client_options: dict[str, Any] = {"endpoint": endpoint, "key": key, **options}
        self.tasks: dict[str, Task[Any, Any, Any]] = {}

    @functools.cached_property
    def client(self) -> Client:
        return Client(**self.client_options)

    @overload
    def task(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R, R]: ...
    @overload
    def task(self, /, *, name: Optional[str] = None, **options: Any) -> _Decorator: ...

    def task(self, function: Any = None, /, *, name: Optional[str] = None, **options: Any) -> Any:
        """Registers a function, as `@app.task` or `@app.task(timeout=60)`.

        :param name: what workers know the task by. Defaults to `MODULE.FUNCTION`.
        :param options: fields of `Job`, such as `timeout`, `max_attempts` or `secret_env`.
        """
        if function is None:
            return functools.partial(self.task, name=name, **options)
        if not callable(function):
            raise TypeError(f"expected a function, got {function!r}; to name a task, write @app.task(name=…)")
        name = name or _default_name(function)
        # Reloading a module registers its functions again.
        if name in self.tasks and _default_name(self.tasks[name].function) != _default_name(function):
            raise ValueError(f"another function is already registered as task {name!r}")
        self.tasks[name] = Task(self, function, name, options)
        return self.tasks[name]

    def get(self, job_id: str) -> TaskResult[Any]:
        """Returns the handle of a task that was submitted earlier, by any process."""
        return TaskResult(self.client, job_id)


class Task(Generic[P, R, D]):
    """A registered function. Calling it runs it in this process."""

    def __init__(self, app: App, function: Callable[P, D], name: str, options: Mapping[str, Any]) -> None:
        functools.update_wrapper(self, function)
        self.app, self.function, self.name = app, function, name
        self._options = {"runner": app.runner, **options}
        self._signature = inspect.signature(function, follow_wrapped=False)
        Job(payload="", executor=EXECUTOR, **self._options)  # Rejects a misspelt option now.

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> D:
        return self.function(*args, **kwargs)

    def __repr__(self) -> str:
        return f"<Task {self.name}>"

    def __reduce__(self) -> str:
        """Lets `multiprocessing` pass the task by name, as it would the function."""
        return self.function.__qualname__

    def options(self, **options: Any) -> Task[P, R, D]:
        """Returns the task with other fields of `Job`: `add.options(priority=10).submit(1, 2)`."""
        return Task(self.app, self.function, self.name, {**self._options, **options})

    def job(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Returns the job for one call without submitting it, for example for `AsyncClient`."""
        try:
            self._signature.bind(*args, **kwargs)
        except TypeError as error:
            raise TypeError(f"{self.name}: {error}") from None
        call = {"task": self.name, "args": args, "kwargs": kwargs}
        return Job(payload=_task_json.encode(call, f"the arguments of {self.name}"), executor=EXECUTOR, **self._options)

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> TaskResult[R]:
        """Queues one call, and returns once it is durable."""
        job = self.job(*args, **kwargs)
        return self._submit([job])[0]

    def map(self, items: Iterable[Any], *more: Iterable[Any]) -> TaskGroup[R]:
        """Queues a call for each item, under one `context_id`.

        Several iterables, which must be equally long, supply one argument each. With one iterable and a function that
        needs several arguments, each item is a tuple of them.
        """
        columns = [list(column) for column in (items, *more)]
        if len({len(column) for column in columns}) > 1:
            raise ValueError(f"the iterables differ in length: {[len(column) for column in columns]}")
        parameters = inspect.signature(self.function).parameters.values()
        required = [p for p in parameters if p.default is p.empty and p.kind <= p.POSITIONAL_OR_KEYWORD]
        return self.starmap(columns[0] if len(required) > 1 and not more else zip(*columns))

    def starmap(self, items: Iterable[Sequence[Any]]) -> TaskGroup[R]:
        """Like `map`, with each item a tuple of arguments. The `id` option becomes the prefix of the jobs' IDs."""
        prefix = self._options.get("id") or f"map-{uuid.uuid4().hex}"
        context = self._options.get("context_id") or prefix
        member: Task[Any, R, D] = self.options(context_id=context)
        jobs = []
        for index, item in enumerate(items, 1):
            if not isinstance(item, (tuple, list)):
                raise TypeError(f"{self.name}: item {index} must be a tuple of arguments, got {type(item).__name__}")
            member._options["id"] = f"{prefix}.{index}"
            jobs.append(member.job(*item))
        return TaskGroup(self.app.client, context, [call for batch in _batches(jobs) for call in self._submit(batch)])

    def _submit(self, jobs: list[Job]) -> list[TaskResult[R]]:
        try:
            outcomes = self.app.client.submit_many(jobs)
        except RequestTooBig:
            if len(jobs) == 1:
                raise
            return self._submit(jobs[: len(jobs) // 2]) + self._submit(jobs[len(jobs) // 2 :])
        for outcome in outcomes:
            if error := outcome.get("error"):
                raise rpc_error(error["code"], f"job {outcome['id']}: {error['message']}", error.get("data"))
        return [TaskResult(self.app.client, job.id) for job in jobs]


def _batches(jobs: list[Job]) -> Iterator[list[Job]]:
    start = size = 0
    for end, job in enumerate(jobs, 1):
        size += len(job.payload)
        if end == len(jobs) or end - start == _SUBMIT_JOBS or size >= _SUBMIT_CHARACTERS:
            yield jobs[start:end]
            start, size = end, 0


def _default_name(function: Callable[..., Any]) -> str:
    module = function.__module__
    if module == "__main__":
        # A worker imports the script under its real name.
        main = sys.modules[module]
        module = main.__spec__.name if main.__spec__ else Path(getattr(main, "__file__", module)).stem
    return f"{module}.{function.__qualname__}"


def load_app(target: str) -> App:
    """Imports `MODULE:NAME`, where the name defaults to `app`. Exits with a message if there is no such app."""
    module, _, name = target.partition(":")
    if not all(module.split(".")) or "/" in module or module.endswith(".py"):
        sys.exit(f"error: expected MODULE:NAME, such as tasks:app, got {target!r}")
    try:
        app = getattr(importlib.import_module(module), name or "app", None)
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):
            raise  # The traceback shows which of the module's own imports failed.
        sys.exit(f"error: no module named {module!r}; start the worker in its directory, or set PYTHONPATH")
    if not isinstance(app, App):
        sys.exit(f"error: module {module!r} has no App named {name or 'app'!r}")
    if not app.tasks:
        sys.exit(f"error: {target} has no tasks; import the modules that use @app.task in {module!r}")
    return app
