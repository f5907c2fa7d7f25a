"""A leased call of a task, in the least form that a process needs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Optional

from . import _task_secrets, _task_unset
from ._masking import Mask
from ._output import Output
from ._task_schedules import EXPIRY_VARIABLE
from .types import _read_time

#: An element of the result of `work.fetch`.
Item = Mapping[str, Any]


def has_files(item: Item) -> bool:
    job = item["job"]
    return bool(job.get("stdin") or job.get("inputs") or job.get("artifacts") or job.get("input_from"))


def request_for(item: Item, worker: str) -> dict[str, Any]:
    """Returns what a `Call` needs to know of a job without files."""
    job, secrets = item["job"], item.get("secrets")
    variables, waited = {**job["env_vars"], **secrets} if secrets else job["env_vars"], 0.0
    # Both times are the node's. The second is the start of this attempt.
    if EXPIRY_VARIABLE in variables and (created := _read_time(job["created_at"])):
        waited = ((_read_time(job["updated_at"]) or created) - created).total_seconds()
    return {
        "payload": job["payload"],
        "env": variables,
        "identity": {
            "HERO_JOB_ID": job["id"],
            "HERO_RUNNER": job["runner"],
            "HERO_ATTEMPT": str(item["attempt"]),
            "HERO_CALLER_ID": job["caller_id"],
            "HERO_CONTEXT_ID": job["context_id"],
        },
        "worker": worker,
        "created_at": job["created_at"].replace("Z", "+00:00") or None,
        "traceparent": variables.get("TRACEPARENT"),
        "max_attempts": item["max_attempts"],
        "waited": waited,
        "secret_names": list(secrets) if secrets else (),
        "args": job.get("args") or (),
        "workspace": None,
        "stdin": None,
    }


def masked_result(text: str, mask: Mask) -> str:
    return _task_unset.to_text(mask.json(_task_unset.from_text(text))) if mask.patterns else text


class LeasedCall:
    """Most short calls have neither secrets nor output, so it has an `Output` only once it needs one."""

    __slots__ = ("_stream_mask", "item", "output", "request", "since")

    def __init__(self, item: Item, since: float, worker: str) -> None:
        """:param since: when the call that leased it was sent."""
        self.item, self.since, self.request = item, since, request_for(item, worker)
        self.output: Optional[Output] = None
        self._stream_mask: Optional[Mask] = None
        if secrets := item.get("secrets"):
            _task_secrets.admit(secrets.values())
            self.output = Output(item["max_output_bytes"], Mask(secrets.values()))

    def full_output(self) -> Output:
        if not self.output:
            self.output = Output(self.item["max_output_bytes"])
            if self._stream_mask:
                self.output.mask_streams_with(self._stream_mask)
        return self.output

    def share_mask(self, mask: Mask) -> None:
        self._stream_mask = mask
        if self.output:
            self.output.share_mask(mask)

    def write(self, name: str, data: bytes) -> None:
        self.full_output().write(name, data)

    @property
    def is_congested(self) -> bool:
        return self.output is not None and self.output.is_congested
