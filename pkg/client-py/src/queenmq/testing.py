"""Tests of handlers and of code that pushes, without a broker."""

from __future__ import annotations

import inspect
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any, Literal

from . import _check as check
from ._errors import InvalidInputError
from ._json import decode
from ._message import Call, Message, Popped
from ._outcome import RetryAfter, outcome_of, unwrapped, validated, validator
from ._outgoing import MESSAGE_OPTIONS, MessageOptions, _Data, prepare
from ._recorder import AsyncRecorder, Recorded, Recorder
from ._runners import check_finished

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


def run_handler(
    handler: Callable[[Any], object], messages: Iterable[Given], *, validate: Validate = None, batch: bool = False
) -> list[Result]:
    """Runs a handler once on each message, in order. With `batch`, it gets them all, and there is one result."""
    results: list[Result] = []
    for argument in _arguments(messages, validate, batch):
        with _recorded(results):
            check_finished(handler(argument()))
    return results


async def run_handler_async(
    handler: Callable[[Any], object], messages: Iterable[Given], *, validate: Validate = None, batch: bool = False
) -> list[Result]:
    """Is `run_handler` for an `async def` handler."""
    results: list[Result] = []
    for argument in _arguments(messages, validate, batch):
        with _recorded(results):
            result = handler(argument())
            check_finished(await result if inspect.isawaitable(result) else result)
    return results


@contextmanager
def _recorded(results: list[Result]) -> Iterator[None]:
    try:
        yield
        results.append(Result())
    except Exception as raised:
        error = unwrapped(raised)
        results.append(
            Result(outcome_of(error)["status"], error, error.delay if isinstance(error, RetryAfter) else None)
        )


def _arguments(given: Iterable[Given], validate: Validate, batch: bool) -> list[Callable[[], object]]:
    """Returns a function for the argument of each call, because a failed validation is that call's result."""
    samples = [_Sample(each, offset, validate) for offset, each in enumerate(given)]
    return [lambda: [sample.message() for sample in samples]] if batch else [sample.message for sample in samples]


class _Sample:
    expires = 0.0

    def __init__(self, given: Given, offset: int, validate: Validate) -> None:
        if not isinstance(given, Mapping) or "data" not in given:
            raise InvalidInputError('a message for a handler must be a dict with its payload under "data"')
        self.queue, self._validate = given.get("queue", "test"), validator(validate)
        known = ("data", "queue", "attempt", *MESSAGE_OPTIONS)
        members, self._text, _ = prepare("a message for a handler", known, self.queue, given["data"], given)
        self._popped = members | {name: str(uuid.uuid4()) for name in ("id", "partitionId", "leaseId")}
        self._popped |= {"consumerGroup": "test", "offset": offset, "attempt": given.get("attempt")}
        self._popped["createdAt"] = check.instant("now", datetime.now(timezone.utc))

    def message(self) -> Message:
        data = decode(self._text)
        return Message(validated(data, self._validate) if self._validate else data, self._popped, self, Call(0, 1))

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
