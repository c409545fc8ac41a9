"""Lets timers that tasks set together share requests."""

from __future__ import annotations

import asyncio
import contextvars
import functools
from collections.abc import Iterator
from concurrent.futures import Future
from typing import Any, NamedTuple

from . import _timers as timers
from ._errors import OutcomeUnknownError
from ._outgoing import Outgoing
from ._threads import background
from ._transport import Transport

# A broker's default limit of operations in one request.
_MAX_TIMERS = 256
# Keeps a shared request below the usual size limits of proxies.
_MAX_LENGTH = 256 * 1024


class _Call(NamedTuple):
    name: tuple[str, str]
    """The queue and the key. A request may have only one operation for each."""
    text: str
    result: Future[Any]
    """With None, the caller sends its timer alone."""


class TimerSender:
    """Gathers calls for one turn of their event loop only, so that a lone call does not wait."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._gathered: dict[asyncio.AbstractEventLoop, list[_Call]] = {}

    async def share(self, message: Outgoing, text: str) -> Any:
        """Returns the result of the operation, or None if the caller has to send it alone."""
        loop, call = (
            asyncio.get_running_loop(),
            _Call((message.members["queue"], message.members["timerKey"]), text, Future()),
        )
        if loop not in self._gathered:
            loop.call_soon(self._start, loop)
        self._gathered.setdefault(loop, []).append(call)
        return await asyncio.wrap_future(call.result)

    def _start(self, loop: asyncio.AbstractEventLoop) -> None:
        calls = self._gathered.pop(loop)
        if len(calls) == 1:
            self._send(calls)  # This makes no request.
        else:
            background.get().submit(functools.partial(contextvars.copy_context().run, self._send, calls))

    def _send(self, calls: list[_Call]) -> None:
        """Sends one request after another, because those with the same keys would only wait for each other's locks."""
        failed = False
        for whole in _batches(calls):
            batch = [call for call in whole if call.result.set_running_or_notify_cancel()]
            results = [None] * len(batch)
            try:
                if len(batch) > 1 and not failed:
                    results = timers.send(self._transport, [call.text for call in batch])
            except Exception as error:
                # Alone, each open call gets its own error, and in an outage none waits for the attempts of the others.
                failed = True
                if isinstance(error, OutcomeUnknownError):
                    for call in batch:
                        call.result.set_exception(error)
                    continue
            for call, result in zip(batch, results, strict=True):
                call.result.set_result(result)


def _batches(calls: list[_Call]) -> Iterator[list[_Call]]:
    batch: dict[tuple[str, str], _Call] = {}
    length = 0
    for call in calls:
        if len(batch) == _MAX_TIMERS or call.name in batch or length + len(call.text) > _MAX_LENGTH:
            yield list(batch.values())
            batch, length = {}, 0
        batch[call.name] = call
        length += len(call.text)
    yield list(batch.values())
