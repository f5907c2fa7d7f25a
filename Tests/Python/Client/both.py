"""Runs the same test by the blocking client and by the one for asyncio."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator
from typing import Any, Callable

from hero_supervisor import AsyncClient, Client


class _Blocking:
    """An `AsyncClient` by whose methods one need not `await`: what it returns is awaited on a loop of its own."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self._client = AsyncClient(*arguments, **options)
        self._loop = asyncio.new_event_loop()

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method = getattr(self._client, name)

        def call(*arguments: Any, **options: Any) -> Any:
            result = method(*arguments, **options)
            if isinstance(result, AsyncIterator):
                return self._each(result)
            return self._loop.run_until_complete(result)

        return call

    def _each(self, iterator: Any) -> Any:
        try:
            while True:
                try:
                    yield self._loop.run_until_complete(iterator.__anext__())
                except StopAsyncIteration:
                    return
        finally:
            self._loop.run_until_complete(iterator.aclose())

    def __enter__(self) -> "_Blocking":
        return self

    def __exit__(self, *error: Any) -> None:
        self._loop.run_until_complete(self._client.close())
        # Connections that were closed leave the loop in its next round.
        self._loop.run_until_complete(asyncio.sleep(0))
        self._loop.close()


#: By its name, for `subTest`. Their patience outlasts a stall of a busy machine.
CLIENTS: dict[str, Any] = {
    name: functools.partial(kind, patience=60) for name, kind in [("blocking", Client), ("asyncio", _Blocking)]
}
