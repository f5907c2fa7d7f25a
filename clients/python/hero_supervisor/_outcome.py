"""Turns whatever an executor returns or raises into valid parameters for `work.finish`."""

from __future__ import annotations

import logging
import signal
import traceback
from collections.abc import Collection
from typing import Any, Callable, Optional

from ._exception_groups import is_group, leaves
from .errors import HeroError, JobFailed
from .types import LeasedJob

log = logging.getLogger("hero_supervisor.worker")

Outcome = dict[str, Any]

#: The parameters with which a worker decides what follows a failure. A report cannot have both these and `next`.
ADVICE = frozenset({"retry", "retry_after_seconds", "decline_seconds"})

#: The longest error text, in characters. Job details, events and webhooks all repeat it.
_MAX_ERROR = 65536
#: A length that fits the smallest `api.max_request_bytes`.
_SHORT_ERROR = 100


def returned(job: LeasedJob, result: object) -> Outcome:
    if result is not None and not isinstance(result, str):
        return raised(job, TypeError(f"an executor returns a text or None, not {type(result).__name__}"))
    return {"success": job._written.mask.result(_utf8(result or ""))}


def raised(job: LeasedJob, error: BaseException) -> Outcome:
    """Returns the outcome for an exception, and writes the traceback to the job's stderr."""
    if isinstance(error, SystemExit) and exit_status(error) == 0:
        return {"success": ""}
    trace = "".join(traceback.format_exception(type(error), error, error.__traceback__))
    job.write(trace, stream="stderr")
    if isinstance(error, Exception) and not isinstance(error, JobFailed):
        if job._written.mask.patterns:
            log.error("job %s failed\n%s", job.id, job._written.mask.text(trace))
        else:
            log.error("job %s failed", job.id, exc_info=error)
    outcome = failure(error, lambda text: job.write(text, stream="stderr"))
    return {**outcome, "error": error_text(job, outcome["error"])}


def error_text(job: LeasedJob, reason: str) -> str:
    """Masks secrets before shortening, which could cut one in half."""
    return _shortened(job._written.mask.text(_utf8(reason)), _MAX_ERROR)


def usage(outcome: Outcome) -> Outcome:
    return {name: outcome[name] for name in ("cpu_seconds", "peak_memory_bytes", "masked") if name in outcome}


def failure(error: BaseException, warn: Callable[[str], object]) -> Outcome:
    """Returns the outcome for an exception, with a reason that still needs `error_text`."""
    outcome: Outcome = {"error": _reason(error)}
    status = next((status for status in map(_status, leaves(error)) if status is not None), None)
    if isinstance(status, int) and 0 <= status <= 255:
        outcome["exit_status"] = int(status)
    elif isinstance(status, int) and -signal.NSIG < status < 0:
        outcome["cause"] = "signal"  # The convention of `subprocess`.
    elif status is not None:
        warn(f"exit status {status!r} was ignored: it must be 0-255, or -N for signal N\n")
    return outcome


def is_retryable(outcome: Outcome, retry_on: Collection[Any]) -> bool:
    """Whether a node retries after this outcome, if the job has attempts left."""
    if "success" in outcome or outcome.get("retry") is False:
        return False
    met = {outcome["cause"]} if "cause" in outcome else {"failed", outcome.get("exit_status")}
    return "retry" in outcome or "retry_after_seconds" in outcome or not met.isdisjoint(retry_on)


def exit_status(error: SystemExit) -> int:
    """Returns the status with which `sys.exit` would end a process, except that a nonzero code never wraps to 0."""
    if error.code is None or error.code == 0:
        return 0
    return (error.code % 256 or 1) if isinstance(error.code, int) else 1


def fallback(outcome: Outcome, rejection: HeroError) -> Optional[Outcome]:
    """Returns a smaller report to replace a rejected one, if there is any. Without a report the job would run again."""
    if "success" in outcome:
        return {"error": f"its result was refused: {rejection}"}
    if len(outcome.get("error", "")) > 2 * _SHORT_ERROR:
        return {**outcome, "error": _shortened(outcome["error"], _SHORT_ERROR)}
    return None


def _status(error: BaseException) -> object:
    if isinstance(error, JobFailed):
        return getattr(error, "exit_status", None)
    return exit_status(error) if isinstance(error, SystemExit) else None


def _reason(error: BaseException) -> str:
    if is_group(error):
        return f"{_summary(error)}: {'; '.join(dict.fromkeys(map(_summary, leaves(error))))}"
    return _summary(error)


def _summary(error: BaseException) -> str:
    if isinstance(error, JobFailed) and hasattr(error, "reason"):  # A subclass may not call `__init__`.
        return str(error.reason)
    return "".join(traceback.format_exception_only(type(error), error)).strip()


def _shortened(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[:limit]} [truncated; see the job's stderr]"


def _utf8(text: str) -> str:
    """Replaces lone surrogates, such as those from an undecodable file name."""
    return text.encode("utf-8", "replace").decode()
