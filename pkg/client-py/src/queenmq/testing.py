"""Tests of handlers and of code that pushes, without a broker."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime, timezone
from functools import partial
from typing import Any, Literal, overload

from . import _check as check
from ._errors import InvalidInputError, is_a
from ._invoke import AsyncMiddleware, Middleware, invoke, invoke_async
from ._job import JobType, queue_of
from ._json import decode
from ._message import Call, Message, Popped, T
from ._outcome import RetryAfter, Unprocessable, delay_of, outcome_of, reader, unwrapped
from ._outgoing import MESSAGE_OPTIONS, MessageOptions, _Data, is_ordered, prepare
from ._recorder import AsyncRecorder, Recorded, Recorder

__all__ = ["AsyncRecorder", "Given", "Recorded", "Recorder", "Result", "run_handler", "run_handler_async"]


class Given(_Data, MessageOptions, total=False):
    """A message for a handler: a dict with `data`, which goes through JSON as that of a real one does."""

    queue: str
    attempt: int


@dataclass
class Result:
    """What a consumer would do with a message."""

    status: Literal["completed", "failed", "retry", "dlq", "unprocessable"] = "completed"
    """`retry` follows from `RetryAfter`, `dlq` from `GiveUp`, and `unprocessable` from `validate`."""
    error: BaseException | None = None
    delay: float | None = None
    """The seconds of `RetryAfter`."""


Validate = Callable[..., Any] | None


@overload
def run_handler(
    handler: Callable[[Message[T]], object],
    messages: Iterable[Given],
    *,
    job: JobType[T],
    middleware: Sequence[Middleware] = (),
) -> list[Result]: ...
@overload
def run_handler(
    handler: Callable[[list[Message[T]]], object],
    messages: Iterable[Given],
    *,
    job: JobType[T],
    batch: Literal[True],
    middleware: Sequence[Middleware] = (),
) -> list[Result]: ...
@overload
def run_handler(
    handler: Callable[[Any], object],
    messages: Iterable[Given],
    *,
    validate: Validate = None,
    batch: bool = False,
    middleware: Sequence[Middleware] = (),
) -> list[Result]: ...
def run_handler(
    handler: Callable[[Any], object],
    messages: Iterable[Given],
    *,
    job: JobType[Any] | None = None,
    validate: Validate = None,
    batch: bool = False,
    middleware: Sequence[Middleware] = (),
) -> list[Result]:
    """Runs a handler once on each message, in order. With `batch`, it gets them all, and there is one result.

    A `job` gives the messages their queue, their partition and the type of their payload.
    """
    results: list[Result] = []
    for samples in _calls(messages, job, validate, batch):
        with _recorded(results):
            given = [sample.message() for sample in samples]
            invoke(middleware, given, partial(handler, given if batch else given[0]))
    return results


@overload
async def run_handler_async(
    handler: Callable[[Message[T]], object],
    messages: Iterable[Given],
    *,
    job: JobType[T],
    middleware: Sequence[AsyncMiddleware] = (),
) -> list[Result]: ...
@overload
async def run_handler_async(
    handler: Callable[[list[Message[T]]], object],
    messages: Iterable[Given],
    *,
    job: JobType[T],
    batch: Literal[True],
    middleware: Sequence[AsyncMiddleware] = (),
) -> list[Result]: ...
@overload
async def run_handler_async(
    handler: Callable[[Any], object],
    messages: Iterable[Given],
    *,
    validate: Validate = None,
    batch: bool = False,
    middleware: Sequence[AsyncMiddleware] = (),
) -> list[Result]: ...
async def run_handler_async(
    handler: Callable[[Any], object],
    messages: Iterable[Given],
    *,
    job: JobType[Any] | None = None,
    validate: Validate = None,
    batch: bool = False,
    middleware: Sequence[AsyncMiddleware] = (),
) -> list[Result]:
    """Is `run_handler` for an `async def` handler."""
    results: list[Result] = []
    for samples in _calls(messages, job, validate, batch):
        with _recorded(results):
            given = [sample.message() for sample in samples]
            await invoke_async(middleware, given, partial(handler, given if batch else given[0]))
    return results


@contextmanager
def _recorded(results: list[Result]) -> Iterator[None]:
    try:
        yield
        results.append(Result())
    except (Exception, SystemExit) as raised:
        error = unwrapped(raised)
        results.append(Result(outcome_of(error)["status"], error, delay_of(error) if is_a(error, RetryAfter) else None))


def _calls(given: Iterable[Given], job: JobType[Any] | None, validate: Validate, batch: bool) -> list[list[_Sample]]:
    samples = [_Sample(each, offset, job, validate) for offset, each in enumerate(given)]
    return [samples] if batch else [[sample] for sample in samples]


class _Sample:
    expires = 0.0

    def __init__(self, given: Given, offset: int, job: JobType[Any] | None, validate: Validate) -> None:
        if not isinstance(given, Mapping) or "data" not in given:
            raise InvalidInputError('a message for a handler must be a dict with its payload under "data"')
        self.queue = given.get("queue", queue_of(job or "test")[0])
        self._read = job._read if job else reader(validate)
        known = ("data", "queue", "attempt", *MESSAGE_OPTIONS)
        members, self._text, _ = prepare("a message for a handler", known, self.queue, given["data"], given)
        if job and job._partition and given.get("partition") is None:
            # An invalid payload is the result of its call, as when another producer has sent it.
            with suppress(Unprocessable):
                members["partition"] = check.name("the partition", job._partition(job._read(decode(self._text))))
        self._popped = members | {name: str(uuid.uuid4()) for name in ("id", "partitionId", "leaseId")}
        self._popped |= {"consumerGroup": "test", "offset": offset, "attempt": given.get("attempt")}
        self._popped["ordered"] = is_ordered(job, given)
        self._popped["createdAt"] = check.instant("now", datetime.now(timezone.utc))

    def message(self) -> Message:
        data = decode(self._text)
        return Message(self._read(data) if self._read else data, self._popped, self, Call(0, 1))

    def text_of(self, popped: Popped) -> str:
        return self._text

    def note_own_ack(self, popped: Popped, committed: bool) -> None:
        pass

    def note_sql_ack(self, popped: Popped, earlier: Popped | None) -> None:
        pass

    def expect_ack(self, popped: Popped) -> Popped | None:
        return None

    def require_committed(self, popped: Popped) -> None:
        pass
