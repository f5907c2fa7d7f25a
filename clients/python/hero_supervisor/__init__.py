"""A client of Hero Supervisor, and workers that run its jobs in Python.

Client, AsyncClient     call a node or a cluster, blocking or by asyncio
Job                     what to run
App                     turns functions into tasks
Worker                  runs jobs by functions of yours
HeroError               all errors; those of nodes are `RPCError`, with a class for each code
"""

from ._async.client import AsyncClient
from ._sync.client import Client
from ._version import __version__ as __version__
from .errors import (
    BatchTooBig,
    CannotConnect,
    Conflict,
    ConnectionLost,
    FileError,
    HeroError,
    HTTPError,
    InternalError,
    InvalidAnswer,
    InvalidParams,
    InvalidRequest,
    JobFailed,
    MethodNotFound,
    NotFinished,
    NotFound,
    OwnerUnreachable,
    ParseError,
    RequestTooBig,
    ResponseTooBig,
    RPCError,
    TimedOut,
    Unauthorized,
    Unavailable,
    Unsupported,
    WrongState,
)
from .task_context import Retry, TaskContext, TaskFailure, TaskInterrupted, current_task
from .task_options import TaskOptions
from .task_results import TaskGroup, TaskResult
from .tasks import App, Task
from .types import (
    Attempt,
    ClusterStatus,
    Event,
    EventPage,
    FileSet,
    Job,
    JobDetails,
    JobPage,
    JobStatus,
    Key,
    LeasedJob,
    LogLine,
    LogPart,
    LogTime,
    Member,
    RunnerStatus,
    Status,
)
from .worker import Worker

__all__ = [
    "App",
    "AsyncClient",
    "Attempt",
    "BatchTooBig",
    "CannotConnect",
    "Client",
    "ClusterStatus",
    "Conflict",
    "ConnectionLost",
    "Event",
    "EventPage",
    "FileError",
    "FileSet",
    "HTTPError",
    "HeroError",
    "InternalError",
    "InvalidAnswer",
    "InvalidParams",
    "InvalidRequest",
    "Job",
    "JobDetails",
    "JobFailed",
    "JobPage",
    "JobStatus",
    "Key",
    "LeasedJob",
    "LogLine",
    "LogPart",
    "LogTime",
    "Member",
    "MethodNotFound",
    "NotFinished",
    "NotFound",
    "OwnerUnreachable",
    "ParseError",
    "RPCError",
    "RequestTooBig",
    "ResponseTooBig",
    "Retry",
    "RunnerStatus",
    "Status",
    "Task",
    "TaskContext",
    "TaskFailure",
    "TaskGroup",
    "TaskInterrupted",
    "TaskOptions",
    "TaskResult",
    "TimedOut",
    "Unauthorized",
    "Unavailable",
    "Unsupported",
    "Worker",
    "WrongState",
    "current_task",
]
