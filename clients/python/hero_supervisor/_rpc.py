"""JSON-RPC 2.0 encoding and decoding, and the rules for which calls are safe to repeat."""

from __future__ import annotations

import itertools
import json
from typing import Any, Optional

from . import _http, _methods
from .errors import (
    CannotConnect,
    ConnectionLost,
    HeroError,
    HTTPError,
    InvalidAnswer,
    OwnerUnreachable,
    RPCError,
    Unavailable,
    rpc_error,
)

_ids = itertools.count(1)
_encode = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


def request(method: str, params: Any) -> tuple[int, bytes]:
    """Returns a new request's ID and body."""
    number = next(_ids)
    call = {"jsonrpc": "2.0", "id": number, "method": method}
    if params is not None:
        call["params"] = params
    return number, _encode(call).encode()


def batch_request(method: str, calls: list[Any]) -> bytes:
    batch = [{"jsonrpc": "2.0", "id": index, "method": method, "params": params} for index, params in enumerate(calls)]
    return json.dumps(batch).encode()


def batch_results(answer: _http.Answer, endpoint: str) -> dict[int, Any]:
    """Returns the results of the calls that succeeded, by their position."""
    try:
        responses = {response["id"]: response for response in json.loads(answer.body)}
    except (ValueError, TypeError, KeyError):
        raise InvalidAnswer(f"{endpoint} did not accept a batch") from None
    return {index: response["result"] for index, response in responses.items() if "result" in response}


def waiting_time(method: str, params: Any) -> Optional[float]:
    """Returns how many seconds a node may hold the call; `None` if that is unlimited or the method is unknown."""
    seconds = params.get("wait_seconds") if isinstance(params, dict) else None
    if method == "cluster.forget" and isinstance(params, dict) and params.get("dead"):
        # The node first makes sure that the lease is no longer renewed.
        seconds = 25
    is_bounded = method in _methods.PROMPT or method in ("job.run", "job.result") and seconds is not None
    return float(seconds or 0) if is_bounded else None


def result(answer: _http.Answer, number: int, endpoint: str) -> Any:
    """Returns the result in a response, or raises its error."""
    try:
        body = json.loads(answer.body)
    except ValueError:
        body = None
    if not isinstance(body, dict):
        if answer.status != 200:
            line = answer.body[:200].decode("ascii", "replace").partition("\n")[0]
            raise HTTPError(endpoint, answer.status, line if line.isprintable() else "")
        raise InvalidAnswer(f"invalid response from {endpoint}: not a JSON object")
    error = body.get("error")
    if isinstance(error, dict) and isinstance(error.get("code"), int):
        raise rpc_error(error["code"], str(error.get("message", "no error message")), error.get("data"))
    if answer.status != 200:
        raise HTTPError(endpoint, answer.status, "")
    if "result" not in body or body.get("id") != number:
        raise InvalidAnswer(f"invalid response from {endpoint}: no result for the request's ID")
    return body["result"]


def is_loss(error: HeroError) -> bool:
    """Whether the request was sent but no node responded, which a proxy reports as 502 or 504."""
    return isinstance(error, ConnectionLost) or isinstance(error, HTTPError) and error.status in (502, 504)


def can_fail_over(error: HeroError, repeatable: bool) -> bool:
    """Whether it is safe to fail over to the next endpoint after this error."""
    if isinstance(error, CannotConnect):
        return True
    if isinstance(error, OwnerUnreachable) and error.data.get("outcome") == "not_done":
        return True  # The node did not forward the call.
    return repeatable and (is_loss(error) or _is_temporary(error))


def pause_before_retry(error: HeroError, repeatable: bool) -> Optional[float]:
    """Returns the delay in seconds before retrying a temporary refusal, or `None` to give up."""
    if not _is_temporary(error) or not can_fail_over(error, repeatable):
        return None
    milliseconds = error.data.get("retry_after_ms") if isinstance(error, RPCError) else None
    return min(milliseconds / 1000, 5) if isinstance(milliseconds, (int, float)) and milliseconds >= 0 else 0.5


def pause_for_rate_limit(error: HeroError) -> Optional[float]:
    """Returns the seconds to wait if the key's rate limit refused the call unread, and otherwise `None`."""
    if not isinstance(error, Unavailable) or "retry_after_ms" not in error.data:
        return None
    # This refusal has no cause of its own, but names the setting.
    if "(auth.max_calls_per_second)" not in str(error.data.get("reason")):
        return None
    return (float(error.data["retry_after_ms"]) + 1) / 1000


def _is_temporary(error: HeroError) -> bool:
    if isinstance(error, HTTPError):
        return error.status == 503
    return isinstance(error, (OwnerUnreachable, Unavailable))
