"""The exceptions of this package."""

from __future__ import annotations

from typing import Any, Optional


class HeroError(Exception):
    """The base class of this package's errors."""

    def __reduce__(self) -> tuple[Any, ...]:
        # By default, unpickling passes the formatted message to `__init__`, which most subclasses do not accept.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[HeroError], args: tuple[Any, ...]) -> HeroError:
    error = (OSError if issubclass(kind, OSError) else Exception).__new__(kind)
    error.args = args
    return error


class CannotConnect(HeroError):
    """No node was reached, so nothing was done."""


class ConnectionLost(HeroError):
    """The connection was lost while the call was in flight, so its outcome is unknown."""


class TimedOut(ConnectionLost, TimeoutError):
    """A node did not answer in time; it may still carry the call out."""


class HTTPError(HeroError):
    """The server is not a node, or it rejected the request at the HTTP level."""

    def __init__(self, endpoint: str, status: int, reason: str) -> None:
        super().__init__(f"{endpoint} returned HTTP status {status}{': ' if reason else ''}{reason}")
        self.status = status


class InvalidAnswer(HeroError):
    """The response is not valid JSON-RPC 2.0."""


class Unsupported(HeroError):
    """A test mode cannot do this without a node and a worker, or a node is too old for a job's option."""


class FileError(HeroError):
    """An input or artifact is missing, exceeds a limit, leaves its directory, or would overwrite a file."""


class JobFailed(HeroError):
    """The job has ended without success.

    An executor of a `Worker` raises it to fail its job with this reason, and an exit status if it has one.
    As in `subprocess`, a status of -N means that signal N ended the work.
    """

    def __init__(self, reason: str, exit_status: Optional[int] = None, job_id: Optional[str] = None) -> None:
        reason = str(reason)  # Callers also pass exceptions, which may not be picklable.
        super().__init__(f"job {job_id} failed: {reason}" if job_id else reason)
        self.reason = reason
        self.exit_status = exit_status
        self.job_id = job_id


class PartialAnswer(HeroError):
    """A call has covered only a part: a node is down, or some jobs were refused. What it has done stays done.

    `result` is the JSON that did arrive, and `unreachable` names the nodes whose part is missing.
    """

    def __init__(self, problem: str, result: Any, unreachable: tuple[str, ...] = ()) -> None:
        super().__init__(f"{problem}; pass allow_partial=True to accept that")
        self.result = result
        self.unreachable = unreachable


class RPCError(HeroError):
    """An error response (JSON-RPC 2.0, section 5.1). Each error code of the API has a subclass."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        self.code = code
        self.message = message
        #: Additional details; docs/reference/protocol.md lists them for each code.
        self.data: dict[str, Any] = data if isinstance(data, dict) else {}
        is_unknown = code == -32601 or self.cause == "unknown_parameter"
        super().__init__(f"{message} ({code}){'; the node may be older than this program' if is_unknown else ''}")

    @property
    def cause(self) -> Optional[str]:
        """Tells apart errors with the same code, such as `caller_limit`; `None` if the code has only one meaning."""
        return self.data.get("cause")


class ParseError(RPCError):
    """-32700: the request is not valid JSON."""


class InvalidRequest(RPCError):
    """-32600: the JSON is not a valid request."""


class MethodNotFound(RPCError):
    """-32601: the method does not exist."""


class InvalidParams(RPCError):
    """-32602: `data["field"]` is missing or wrong, `data["expected"]` says what it should be."""


class InternalError(RPCError):
    """-32603: the node failed internally."""


class Unauthorized(RPCError):
    """-32001: the key is missing, unknown, or does not allow this."""


class NotFound(RPCError):
    """-32002: no such job, runner or node."""


class WrongState(RPCError):
    """-32003: the current state does not allow the operation."""


class Conflict(RPCError):
    """-32004: the ID or name is already in use."""


class OwnerUnreachable(RPCError):
    """-32005: the node that owns the runner or has the job cannot be reached; `data["nodes"]` names it."""


class RequestTooBig(RPCError):
    """-32007: the request exceeds the size limit."""


class ResponseTooBig(RPCError):
    """-32008: the response exceeds the size limit."""


class PartialResult(ResponseTooBig):
    """-32008: the job has completed, but its result was cut, had a secret masked, or is not UTF-8; see `cause`."""

    CAUSES = ("output_truncated", "output_masked", "output_not_text")

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(code, message, data)
        self.args = (f"{self.args[0]}; the error's `output` has what was kept, and allow_partial=True returns it",)
        self.job_id: Optional[str] = self.data.get("job")
        self.status: Optional[str] = self.data.get("status")
        #: The text that was kept; `None` if it is too large for a response, and must be read with `logs`.
        self.output: Optional[str] = self.data.get("output")


class Unavailable(RPCError):
    """-32009: temporarily unavailable; retry after `data["retry_after_ms"]`."""


class BatchTooBig(RPCError):
    """-32010: the batch has too many calls."""


class NotFinished(RPCError):
    """-32011: the job has not ended within `wait_seconds`; it goes on."""


CODES: dict[int, type[RPCError]] = {
    -32700: ParseError,
    -32600: InvalidRequest,
    -32601: MethodNotFound,
    -32602: InvalidParams,
    -32603: InternalError,
    -32001: Unauthorized,
    -32002: NotFound,
    -32003: WrongState,
    -32004: Conflict,
    -32005: OwnerUnreachable,
    -32007: RequestTooBig,
    -32008: ResponseTooBig,
    -32009: Unavailable,
    -32010: BatchTooBig,
    -32011: NotFinished,
}


def is_permanent(error: HeroError) -> bool:
    """Whether the same request would be rejected again, by a node or by a proxy's size limit."""
    if isinstance(error, HTTPError):
        return error.status == 413
    return isinstance(error, RPCError) and not isinstance(error, (OwnerUnreachable, Unavailable))


def rpc_error(code: int, message: str, data: Any = None) -> RPCError:
    if code == -32008 and isinstance(data, dict) and data.get("cause") in PartialResult.CAUSES:
        return PartialResult(code, message, data)
    return CODES.get(code, RPCError)(code, message, data)
