"""Python functions that run as jobs."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import importlib
import inspect
import sys
import uuid
from collections.abc import Coroutine, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Callable, Generic, Optional, Protocol, TypeVar, Union, overload

from . import (
    _django_db,
    _other_names,
    _task_commits,
    _task_failures,
    _task_json,
    _task_repeats,
    _task_schedules,
    _task_sending,
)
from ._signatures import signature
from ._sync.client import Client
from ._task_hints import Hints
from ._task_json import EXECUTOR as EXECUTOR
from ._task_names import Registration, qualified_name
from .task_context import TaskContext
from .task_options import (
    TIMING,
    DefinitionOptions,
    TaskOptions,
    TimingOptions,
    check_definition,
    check_options,
    check_timing,
    job_fields,
    merged,
    named_groups,
)
from .task_results import TaskGroup, TaskResult
from .types import Job

if TYPE_CHECKING:
    from typing_extensions import ParamSpec, Unpack
elif sys.version_info >= (3, 10):
    from typing import ParamSpec
else:
    ParamSpec = TypeVar

P = ParamSpec("P")
R = TypeVar("R")
#: What a direct call returns: `R`, or a coroutine for an `async` function.
D = TypeVar("D")
StartHook = TypeVar("StartHook", bound=Callable[[], Any])
TaskHook = TypeVar("TaskHook", bound=Callable[[TaskContext], Any])


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class _Destination(Protocol):
    """Where calls go: to a cluster, or to a test's queue."""

    def _submit(self, task: Task[Any, Any, Any], jobs: list[Job]) -> None: ...
    async def _asubmit(self, task: Task[Any, Any, Any], jobs: list[Job]) -> None: ...
    def _handle(self, job_id: str) -> TaskResult[Any]: ...
    def _group(self, context_id: str, calls: list[TaskResult[Any]]) -> TaskGroup[Any]: ...
    def _set_schedule(self, definition: Mapping[str, Any]) -> None: ...
    def _delete_schedule(self, name: str) -> bool: ...


#: The active test modes, innermost last, each with the apps that it is limited to.
_test_modes: list[tuple[Sequence[App], _Destination]] = []


class App:
    """A set of tasks and the runner that queues them.

    ::

        app = App("maths")

        @app.task
        def add(a: int, b: int) -> int:
            return a + b

    While `python -m hero_supervisor worker MODULE:app` runs, `add.submit(1, 2).result()` returns 3.

    :param name: schedules are applied under `tasks-NAME`. Defaults to the runner's name.
    :param pydantic: whether type hints convert arguments and results. Needs the `pydantic` extra.
    :param time_zone: the zone of the `cron` expressions that name none, such as `Asia/Tokyo`. Defaults to Django's
        `TIME_ZONE` in a Django project, and otherwise to UTC.
    :param options: those of `Client`, such as `profile` or `ca_file`. Nothing connects before the first submission.
    """

    def __init__(
        self,
        runner: str,
        *,
        endpoint: Union[str, Sequence[str], None] = None,
        key: Optional[str] = None,
        name: Optional[str] = None,
        pydantic: bool = False,
        time_zone: Optional[str] = None,
        **options: Any,
    ) -> None:
        self.runner, self.name = runner, name or runner
        self.client_options: dict[str, Any] = {"endpoint": endpoint, "key": key, **options}
        self.tasks: dict[str, Task[Any, Any, Any]] = {}
        self._pydantic = pydantic
        self._time_zone: Optional[str] = check_timing({"time_zone": time_zone})["time_zone"]
        self._registrations: dict[str, Registration] = {}
        #: The functions whose names now stand for others.
        self._superseded: list[Callable[..., Any]] = []
        self._schedules: dict[str, dict[str, Any]] = {}
        self._start_hooks: list[Callable[[], Any]] = []
        self._task_hooks: list[Callable[[TaskContext], contextlib.AbstractContextManager[Any]]] = []

    @functools.cached_property
    def client(self) -> Client:
        return Client(**self.client_options)

    @overload
    def task(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R, R]: ...
    @overload
    def task(
        self, /, *, name: Optional[str] = None, pydantic: Optional[bool] = None, **options: Unpack[DefinitionOptions]
    ) -> _Decorator: ...

    def task(
        self, function: Any = None, /, *, name: Optional[str] = None, pydantic: Optional[bool] = None, **options: Any
    ) -> Any:
        """Registers a function, as `@app.task` or `@app.task(timeout=60)`.

        :param name: what workers know the task by. Defaults to `MODULE.FUNCTION`.
        :param pydantic: overrides the app's setting.
        :param options: `TaskOptions` such as `timeout` or `retry_on`, and `cron` or `every` for a periodic task.
        """
        options = {key: value for key, value in check_definition(options).items() if value is not None}
        if function is None:
            return functools.partial(self.task, name=name, pydantic=pydantic, **options)
        if not callable(function):
            raise TypeError(f"expected a function, got {function!r}; to name a task, write @app.task(name=…)")
        name, registration = name or qualified_name(function), Registration(function)
        if name in self.tasks and not registration.may_replace(self._registrations.get(name, registration)):
            raise ValueError(
                f"another function is already registered as task {name!r}; "
                "pass a different name=…, or use functools.wraps in the function's decorator"
            )
        timing = {key: options.pop(key) for key in TIMING if key in options}
        task: Task[Any, Any, Any] = Task(self, function, name, options)
        self._schedules.pop(name, None)
        if timing:
            self._schedules[name] = _task_schedules.schedule(name, timing, options, task.job())
        if self._pydantic if pydantic is None else pydantic:
            task._hints = Hints(function, name)
        if (earlier := self._registrations.get(name)) and registration.supersedes(earlier):
            self._superseded.append(self.tasks[name].function)
        self._superseded = [other for other in self._superseded if other is not function]
        self.tasks[name], self._registrations[name] = task, registration
        return task

    def on_process_start(self, hook: StartHook) -> StartHook:
        """Registers a function, plain or `async`, that each of a worker's processes calls before its first task."""
        self._start_hooks.append(hook)
        return hook

    def around_task(self, hook: TaskHook) -> TaskHook:
        """Registers a generator that takes the `TaskContext` and yields once, while the task runs.

        The task's exception is raised at the `yield`, and its return value is then in the context's `result`. The hook
        that was registered first is the outermost.
        """
        if not inspect.isgeneratorfunction(inspect.unwrap(hook)):
            raise TypeError(f"around_task needs a function that yields once and is not async, got {hook!r}")
        self._task_hooks.append(contextlib.contextmanager(hook) if inspect.isgeneratorfunction(hook) else hook)
        return hook

    def get(self, job_id: str) -> TaskResult[Any]:
        """Returns the handle of a task that was submitted earlier, by any process. Its result is plain JSON."""
        return self._destination()._handle(job_id)

    def apply_schedules(
        self, *, dry_run: bool = False, prune: Optional[bool] = None, disown: bool = False
    ) -> dict[str, Any]:
        """Creates or updates the schedules of the periodic tasks. Returns the `changes` and `warnings`.

        :param prune: whether to delete the schedules of tasks that are no longer periodic, or to keep them.
        :param disown: keeps those schedules, which then no longer belong to the app.
        :raise WrongState: if there are such schedules, and neither is given. A renamed task would otherwise run twice.
        """
        schedules = [_task_schedules.in_zone(definition, self._time_zone) for definition in self._schedules.values()]
        name = f"tasks-{self.name}"
        return self.client.apply_config(name, schedules=schedules, dry_run=dry_run, prune=prune, disown=disown)

    def set_schedule(
        self,
        name: str,
        task: Any,
        args: Sequence[Any] = (),
        kwargs: Optional[Mapping[str, Any]] = None,
        **timing: Unpack[TimingOptions],
    ) -> None:
        """Creates or replaces a schedule that calls a task with these arguments. `apply_schedules` leaves it alone.

        :param task: one of the app's tasks, also with other `options`.
        :param timing: `cron` or `every`, and the other options of a periodic task.
        :raise Conflict: if the name belongs to a schedule that is applied or configured, or that runs no task.
        """
        given = {key: value for key, value in check_timing(timing).items() if value is not None}
        if not isinstance(args, (tuple, list)):
            raise TypeError(f"args must be a list of arguments, got {type(args).__name__}")
        own, job = self._prepare(task, args, kwargs or {})
        _task_failures.split(own, job)  # Checks the handler's name.
        definition = _task_schedules.schedule(name, given, own._options, job)
        self._destination()._set_schedule(_task_schedules.in_zone(definition, self._time_zone))

    def delete_schedule(self, name: str) -> bool:
        """Deletes a schedule that `set_schedule` has created, but not its queued calls. Returns whether it existed."""
        return self._destination()._delete_schedule(name)

    def _prepare(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Task[Any, Any, Any], Job]:
        if not isinstance(task, Task):
            raise TypeError(f"expected a task, got {task!r}")
        return task, task.job(*args, **kwargs)

    def _find(self, name: str) -> Optional[Task[Any, Any, Any]]:
        return self.tasks.get(name)

    def _is_async(self, name: str) -> bool:
        return name in self.tasks and inspect.iscoroutinefunction(self.tasks[name].function)

    def _destination(self) -> _Destination:
        for apps, destination in reversed(_test_modes):
            if not apps or self in apps:
                return destination
        return _Cluster(self.client)


class Task(Generic[P, R, D]):
    """A registered function. Calling it runs it in this process."""

    def __init__(self, app: App, function: Callable[P, D], name: str, options: Mapping[str, Any]) -> None:
        functools.update_wrapper(self, function)
        self.app, self.function, self.name = app, function, name
        self._options = {"runner": app.runner, **check_options(options)}
        self._signature = signature(function, follow_wrapped=False)
        self._hints: Optional[Hints] = None

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> D:
        return self.function(*args, **kwargs)

    def __repr__(self) -> str:
        return f"<Task {self.name}>"

    if not TYPE_CHECKING:  # A type checker would accept every name.

        def __getattr__(self, name: str) -> Any:
            raise _other_names.missing(self, name, _other_names.TASK)

    def __reduce__(self) -> str:
        """Lets `multiprocessing` pass the task by name, as it would the function."""
        return self.function.__qualname__

    def options(self, **options: Unpack[TaskOptions]) -> Task[P, R, D]:
        """Returns the task with other options: `add.options(priority=10).submit(1, 2)`."""
        task: Task[P, R, D] = Task(self.app, self.function, self.name, merged(self._options, options))
        task._hints = self._hints
        return task

    def job(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Returns the job for one call without submitting it."""
        return self._job(args, kwargs, job_fields(self._options))

    def get(self, job_id: str) -> TaskResult[R]:
        """Like `App.get`, but with `pydantic` the result has the function's return type."""
        call = self.app.get(job_id)
        call._hints = self._hints
        return call

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> TaskResult[R]:
        """Queues one call, and returns once it is durable."""
        job = self.job(*args, **kwargs)
        self.app._destination()._submit(self, [job])
        return self.get(job.id)

    async def asubmit(self, /, *args: P.args, **kwargs: P.kwargs) -> TaskResult[R]:
        """Like `submit`, without blocking the event loop. A submission that is cancelled may still take effect."""
        job = self.job(*args, **kwargs)
        await self.app._destination()._asubmit(self, [job])
        return self.get(job.id)

    def submit_on_commit(self, /, *args: P.args, **kwargs: P.kwargs) -> TaskResult[R]:
        """Encodes the call now, and queues it when Django's transaction commits. Until then, its job does not exist.

        If the submission fails after a commit, the error is logged, and `result` raises it.
        """
        job = self.job(*args, **kwargs)
        call = self.get(job.id)
        self._submit_on_commit(job, lambda: None, functools.partial(setattr, call, "_refusal"))
        return call

    def map(self, items: Iterable[Any], *more: Iterable[Any]) -> TaskGroup[R]:
        """Queues a call for each item, under one `context_id`.

        Several iterables, which must be equally long, supply one argument each. With one iterable and a function that
        needs several arguments, each item is a tuple of them.
        """
        return self.starmap(self._rows(items, *more))

    def starmap(self, items: Iterable[Sequence[Any]]) -> TaskGroup[R]:
        """Like `map`, with each item a tuple of arguments. The `id` option becomes the prefix of the jobs' IDs."""
        jobs, group = self._group(items)
        self.app._destination()._submit(self, jobs)
        return group

    async def amap(self, items: Iterable[Any], *more: Iterable[Any]) -> TaskGroup[R]:
        """Like `map`, without blocking the event loop."""
        return await self.astarmap(self._rows(items, *more))

    async def astarmap(self, items: Iterable[Sequence[Any]]) -> TaskGroup[R]:
        """Like `starmap`, without blocking the event loop."""
        jobs, group = await asyncio.to_thread(self._group, list(items))
        await self.app._destination()._asubmit(self, jobs)
        return group

    def _submit_on_commit(self, job: Job, done: Callable[[], None], refused: Callable[[Exception], None]) -> None:
        destination = self.app._destination()
        # It also checks the handler's name, while the transaction can still be rolled back.
        unit = _unit(self, job)

        def submit() -> None:
            destination._submit(self, [job])

        def submit_and_report(_: object = None) -> None:
            submit()
            done()

        if isinstance(destination, _Cluster):
            # An ID or a unique key may meet that of an earlier call, which must then have been stored.
            client = None if self._options.get("id") or job.unique else destination._client
            call = _task_commits.Waiting(self.name, unit, client, submit, done, refused)
            if _django_db.defer(_task_commits.submit_all, call):
                return
        elif _django_db.defer(submit_and_report, None):
            return
        submit_and_report()

    def _job(self, args: Sequence[Any], kwargs: Mapping[str, Any], fields: Mapping[str, Any]) -> Job:
        if self.function in self.app._superseded:
            raise ValueError(f"another function has since been registered as task {self.name!r}; give each a name=…")
        try:
            self._signature.bind(*args, **kwargs)
        except TypeError as error:
            raise TypeError(f"{self.name}: {error}") from None
        if self._hints:
            args, kwargs = self._hints.dump_call(args, kwargs)
        call = {"task": self.name, "args": args, "kwargs": kwargs}
        return Job(payload=_task_json.encode(call, f"the arguments of {self.name}"), executor=EXECUTOR, **fields)

    def _rows(self, items: Iterable[Any], *more: Iterable[Any]) -> Iterable[Sequence[Any]]:
        columns = [list(column) for column in (items, *more)]
        if len({len(column) for column in columns}) > 1:
            raise ValueError(f"the iterables differ in length: {[len(column) for column in columns]}")
        parameters = signature(self.function).parameters.values()
        required = [p for p in parameters if p.default is p.empty and p.kind <= p.POSITIONAL_OR_KEYWORD]
        return columns[0] if len(required) > 1 and not more else zip(*columns)

    def _group(self, items: Iterable[Sequence[Any]]) -> tuple[list[Job], TaskGroup[R]]:
        prefix = self._options.get("id") or f"map-{uuid.uuid4().hex}"
        context = self._options.get("context_id") or prefix
        fields = {**job_fields(self._options), "context_id": context}
        jobs = []
        for index, item in enumerate(items, 1):
            if not isinstance(item, (tuple, list)):
                raise TypeError(f"{self.name}: item {index} must be a tuple of arguments, got {type(item).__name__}")
            fields["id"] = f"{prefix}.{index}"
            jobs.append(self._job(item, {}, fields))
        group = self.app._destination()._group(context, [self.get(job.id) for job in jobs])
        if context == prefix:  # Another context may well be the ID of a job, such as the parent.
            named_groups[context] = group
        return jobs, group


def _unit(task: Task[Any, Any, Any], job: Job) -> _task_sending.Unit:
    call, handling = _task_failures.split(task, job)
    return (call, handling[1]) if handling else (call,)


class _Cluster:
    """The `_Destination` outside tests."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def _submit(self, task: Task[Any, Any, Any], jobs: list[Job]) -> None:
        units = [_unit(task, job) for job in jobs]
        _task_sending.send(self._client, units, bool(task._options.get("id")), _task_repeats.offsets(task._options))

    async def _asubmit(self, task: Task[Any, Any, Any], jobs: list[Job]) -> None:
        await asyncio.to_thread(self._submit, task, jobs)

    def _handle(self, job_id: str) -> TaskResult[Any]:
        return TaskResult(self._client, job_id)

    def _group(self, context_id: str, calls: list[TaskResult[Any]]) -> TaskGroup[Any]:
        return TaskGroup(self._client, context_id, calls)

    def _set_schedule(self, definition: Mapping[str, Any]) -> None:
        _task_schedules.save(self._client, definition)

    def _delete_schedule(self, name: str) -> bool:
        return _task_schedules.delete(self._client, name)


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
