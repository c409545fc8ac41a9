"""A message, and the call of a handler that it belongs to."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from time import monotonic
from typing import TYPE_CHECKING, Any, Generic, Protocol

from ._errors import InvalidInputError, QueenError, is_a
from ._json import parse_time

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    T = TypeVar("T", default=Any)
else:
    from typing import TypeVar

    T = TypeVar("T")

Popped = dict[str, Any]
"""A message as a pop returns it."""
Ack = dict[str, Any]


def ack_of(popped: Popped, status: str) -> Ack:
    return {
        "partitionId": popped["partitionId"],
        "transactionId": popped["transactionId"],
        "offset": popped["offset"],
        "leaseId": popped["leaseId"],
        "status": status,
    }


def attempt_of(popped: Popped) -> int:
    # A broker omits the attempt on a first delivery.
    return int(popped.get("attempt") or popped.get("deliveryAttempt") or 1)


class Source(Protocol):
    """Where a message came from."""

    @property
    def queue(self) -> str: ...

    @property
    def expires(self) -> float:
        """When the lease ends unless it is renewed."""

    def text_of(self, popped: Popped) -> str: ...

    def note_own_ack(self, popped: Popped, committed: bool) -> None:
        """A handler acknowledges the message itself. `committed` is false until that is known to have succeeded."""

    def note_sql_ack(self, popped: Popped, earlier: Popped | None) -> None:
        """The same for an open SQL transaction. The ack of `earlier` has committed, or is in the same transaction."""

    def expect_ack(self, popped: Popped) -> Popped | None:
        """From now on, only the handler's own transaction may complete the message.

        Returns an earlier message of the call whose ack is not known to have committed, which this one would complete.
        """

    def require_committed(self, popped: Popped) -> None:
        """Raises unless the group has passed the message."""


handling: ContextVar[Source | None] = ContextVar("queenmq.handling", default=None)
"""Set while a handler runs."""


class Call:
    """One call of a handler, on the messages from `first` to before `end` of its claim."""

    reason: QueenError | None = None
    """Why the call was cancelled."""
    on_cancel: Callable[[], object] | None = None
    watched = False
    """The handler can notice a cancellation, and may return early because of it."""
    own_ack = False
    """The handler has sent an ack itself."""
    expected = tried = 0
    """The handler has tried to complete the messages before `expected`, and at its last try those before `tried`."""
    unconfirmed: Exception | None = None
    """Why its own acks do not count as committed."""
    warnings = 0
    """The number of warnings that the call takes long."""

    def __init__(self, first: int, end: int) -> None:
        self.first, self.end, self.began = first, end, monotonic()
        self.unsettled = threading.Lock()
        """Taken for good by whoever applies the result: the handler, or the watch if it stops waiting for that."""

    @property
    def cancelled(self) -> threading.Event:
        # An event is costly to create, and most handlers use none. Two threads may ask at once.
        event: threading.Event = vars(self).get("_event") or vars(self).setdefault("_event", threading.Event())
        return event

    def cancel(self, reason: QueenError) -> None:
        if self.reason is None:
            self.reason = reason
            self.cancelled.set()
            if self.on_cancel:
                self.on_cancel()


class Message(Generic[T]):
    """A message that a handler gets. With `validate=Order`, it is a `Message[Order]`."""

    def __init__(self, data: T, popped: Popped, source: Source, call: Call) -> None:
        self.data = data
        """The payload, or what `validate` returns for it. A number too long for a float is a `Decimal`."""
        self.headers: dict[str, str] = dict(popped.get("headers") or ())
        self.id: str = popped["id"]
        self.queue = source.queue
        self.partition: str = popped["partition"]
        self.ordered: bool = popped.get("ordered", True)
        """False if it was sent with `ordered=False`."""
        self.group: str = popped["consumerGroup"]
        self.transaction_id: str = popped["transactionId"]
        self.offset: int = popped["offset"]
        """The position in the partition, from 0. Unordered messages are counted separately."""
        self.attempt = attempt_of(popped)
        """Counts from 1. It rises with each retry that the message uses, and with each crash that counts against it."""
        self.producer_sub: str | None = popped.get("producerSub")
        """The subject of the sender's token."""
        self._popped, self._source, self._call = popped, source, call

    @property
    def text(self) -> str:
        """The payload's JSON text, byte for byte."""
        return self._source.text_of(self._popped)

    @property
    def created_at(self) -> datetime:
        return parse_time(self._popped["createdAt"])

    @property
    def replay_of(self) -> str | None:
        """The transaction id of the original, if this is a replayed dead letter."""
        original: dict[str, str] = self._popped.get("replayOf") or {}
        return original.get("transactionId")

    @property
    def cancelled(self) -> threading.Event:
        """Set when the work should end: after a lost lease, `handler_timeout`, or the `timeout` of a stop.

        If the handler then returns, its message is not completed. An `async def` handler also has its task cancelled.
        """
        self._call.watched = True
        return self._call.cancelled

    def raise_if_cancelled(self) -> None:
        """Raises the reason for `cancelled`, if there is one. Only a `HandlerTimeoutError` uses a retry."""
        self._call.watched = True
        if self._call.reason:
            raise self._call.reason

    def __repr__(self) -> str:
        return f"Message(queue={self.queue!r}, partition={self.partition!r}, offset={self.offset}, data={self.data!r})"


def origin(message: Message) -> tuple[Popped, Source]:
    """Returns what a handler's own ack needs."""
    if not is_a(message, Message):
        raise InvalidInputError("an ack needs the message that the handler was given, and not its data")
    return message._popped, message._source
