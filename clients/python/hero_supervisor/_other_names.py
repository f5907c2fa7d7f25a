"""Errors that name the right form for what users of other task queues try first."""

from __future__ import annotations

TASK = {
    **dict.fromkeys(["delay", "enqueue", "send", "defer"], "submit(…)"),
    **dict.fromkeys(["apply_async", "send_with_options"], "options(…).submit(…)"),
    **dict.fromkeys(["aenqueue", "defer_async"], "asubmit(…)"),
    "delay_on_commit": "submit_on_commit(…)",
    "using": "options(…)",
    **dict.fromkeys(["s", "si", "signature"], "options(after=[call]).submit(…) to wait for another call"),
    "retry": "raise Retry(after=…)",
    "request": "current_task()",
}
RESULT = {
    **dict.fromkeys(["get", "wait", "join", "return_value"], "result()"),
    **dict.fromkeys(["revoke", "cancel"], "stop()"),
}
CALL = {**RESULT, "ready": "done()", **dict.fromkeys(["state", "successful", "failed"], "status()"), "task_id": "id"}
OPTIONS = {
    "max_retries": "retries",
    "autoretry_for": "retry_on",
    **dict.fromkeys(["retry_backoff", "default_retry_delay"], "backoff"),
    **dict.fromkeys(["time_limit", "soft_time_limit"], "timeout"),
    **dict.fromkeys(["countdown", "eta", "delay"], "run_at"),
    "expires": "start_before",
    "queue": "runner",
    "task_id": "id",
    "rate_limit": "limit",
    "link_error": "on_final_failure",
    "env": "env_vars",
}


def missing(owner: object, name: str, forms: dict[str, str]) -> AttributeError:
    advice = f"; use {forms[name]}" if name in forms else ""
    return AttributeError(f"{type(owner).__name__!r} object has no attribute {name!r}{advice}")
