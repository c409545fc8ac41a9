"""Tests of handlers and of code that pushes, without a broker."""

from __future__ import annotations

import inspect
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any, Literal

import httpx

from . import _check as check
from ._async import AsyncQueen
from ._errors import InvalidInputError
from ._json import decode, parse_time
from ._message import Call, Message, OwnAck, Popped, origin
from ._outcome import RetryAfter, outcome_of, unwrapped, validated, validator
from ._outgoing import MESSAGE_OPTIONS, MessageOptions, PushOptions, _Data, prepare
from ._queen import Queen
from ._runners import check_finished

if TYPE_CHECKING:
    from typing_extensions import Unpack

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

    def note_own_ack(self, popped: Popped, state: OwnAck) -> None:
        pass


@dataclass(frozen=True)
class Recorded:
    """A message that a recorder was given."""

    queue: str
    partition: str
    data: Any
    transaction_id: str
    headers: dict[str, str]
    delay: float | None
    deliver_at: datetime | None


class _Recording(httpx.BaseTransport):
    def __init__(self) -> None:
        self.messages: list[Recorded] = []
        self.operations: list[dict[str, Any]] = []

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        body = decode(request.read().decode() or "{}")
        if request.url.path == "/api/v1/push":
            return httpx.Response(201, json=[self._record(item) for item in body["items"]])
        if request.url.path == "/api/v1/transaction":
            self.operations += body["kv"] + body["timers"]
            results = [self._record(item) if item["type"] == "push" else {} for item in body["operations"]]
            results += [{"applied": True, "value": each.get("value")} for each in body["kv"] + body["timers"]]
            return httpx.Response(200, json={"success": True, "results": results})
        return httpx.Response(400, json={"error": "a recorder takes only pushes and transactions"})

    def _record(self, item: dict[str, Any]) -> dict[str, Any]:
        queue, partition, transaction_id = item["queue"], item["partition"], item["transactionId"]
        delay, at = (
            item.get("delayMs") and item["delayMs"] / 1000,
            item.get("deliverAt") and parse_time(item["deliverAt"]),
        )
        self.messages.append(
            Recorded(queue, partition, item["payload"], transaction_id, item.get("headers", {}), delay, at)
        )
        message_id = str(uuid.uuid4())
        return {"status": "queued", "message_id": message_id, "messageId": message_id, "transactionId": transaction_id}


class Recorder(Queen):
    """A client that needs no broker and no database.

    It keeps the messages of `push`, `push_many`, `send_tx` and transactions in `messages`, and accepts acks.
    `operations` has the transactions' writes of keys and timers, in the JSON of the API. Every transaction commits,
    and any other call raises an `InvalidInputError`.
    """

    def __init__(self) -> None:
        recording = _Recording()
        super().__init__(transport=recording)
        self.messages, self.operations = recording.messages, recording.operations

    def send_tx(self, connection: object, queue: str, data: object, **options: Unpack[PushOptions]) -> str:
        return self.push(queue, data, **options).id

    def ack_tx(self, connection: object, message: Message) -> None:
        origin(message)


class AsyncRecorder(AsyncQueen):
    """Is `Recorder` for asyncio."""

    def __init__(self) -> None:
        recording = _Recording()
        super().__init__(transport=recording)
        self.messages, self.operations = recording.messages, recording.operations

    async def send_tx(self, connection: object, queue: str, data: object, **options: Unpack[PushOptions]) -> str:
        return (await self.push(queue, data, **options)).id

    async def ack_tx(self, connection: object, message: Message) -> None:
        origin(message)
