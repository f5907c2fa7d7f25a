"""JSON-RPC 2.0 encoding and decoding, and the rules for which calls are safe to repeat."""

from __future__ import annotations

import itertools
import json
from typing import Any, Optional

from . import _http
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

#: Read-only and idempotent methods (docs/reference/protocol.md).
REPEATABLE = frozenset(
    "list_runners get_runner_status get_all_runner_status get_all_status jobs.list jobs.query job.status job.logs "
    "cluster.slots cluster.problems jobs.overview jobs.count worker.list "
    "get_runner_logs job.get job.history job.result events.list cluster.members cluster.status node.history webhook.list "
    "key.list key.current rpc.discover jobs.create job.start jobs.submit jobs.start register_runner runner.get schedule.get schedule.list "
    "token.list token.revoke cluster.join "
    "service.get service.list service.logs service.create "
    "template.get template.list template.set template.runs "
    "node.features files.commit files.put files.get job.artifacts work.inputs secret.set secret.list config.apply "
    "node.status node.decommission "
    # A lease can be renewed repeatedly but ended only once. If the response to a fetch is lost, its jobs return to the
    # queue when their leases expire.
    "work.fetch work.renew work.output work.finish work.release".split()
)

#: Methods that are never repeated, because a repeat could undo another client's change. `job.run` recovers through the
#: job's ID instead (`JobWait`).
ONCE = frozenset(
    "job.run job.retry job.delete jobs.retry jobs.delete start_runner start_all cluster.forget key.create key.revoke "
    "secret.delete template.delete template.run webhook.create webhook.update webhook.delete webhook.test "
    "service.update service.scale service.restart service.start "
    "store.confirm_clock runner.update runner.pause runner.resume schedule.create schedule.update schedule.pause "
    "schedule.resume schedule.delete schedule.trigger store.resume token.create".split()
)

#: Methods that are never repeated and have no timeout, because they wait for jobs to end or for other nodes.
ONCE_AND_WAITING = frozenset(
    "service.stop service.delete "
    "job.stop jobs.stop stop_runner stop_all remove_runner node.drain runner.move cluster.rebalance store.export".split()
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
    if method not in REPEATABLE and method not in ONCE:
        return None
    seconds = params.get("wait_seconds") if isinstance(params, dict) else None
    return None if method in ("job.run", "job.result") and seconds is None else float(seconds or 0)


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


def _is_temporary(error: HeroError) -> bool:
    if isinstance(error, HTTPError):
        return error.status == 503
    return isinstance(error, (OwnerUnreachable, Unavailable))
