"""The options of a consumer."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any, Literal, TypedDict

from . import _check as check
from ._errors import InvalidInputError
from ._outcome import reader
from ._queue_options import QueueOptions
from ._threads import log
from ._transport import doubling, route, with_query

POP_WAIT = 1.0
"""A stop waits for the pops under way, because one that is interrupted could leave its messages leased."""

_FIRST_BACKOFF = 1
_MAX_BACKOFF = 300


class ConsumeOptions(TypedDict, total=False):
    """The options of a consumer."""

    group: str | None
    """Every group gets every message. The default is the queue's default group."""
    concurrency: int
    """The handlers that run at once, each on another partition. The default is 64.

    For a worker it is the limit over all queues, and for one of its queues a lower limit.
    """
    lease_seconds: check.Seconds
    """How long a consumer that crashes blocks its partitions. It is renewed while handlers run. The default is 60."""
    backoff: check.Seconds | Callable[[int], check.Seconds] | None
    """How long a partition waits after a failure, or a function of the failed attempt that returns it. The default is
    the queue's `retry_delay` if it has one, and otherwise a second, doubling up to 5 minutes."""
    handler_timeout: check.Seconds | None
    """Cancels the handler, and fails the message unless the handler then succeeds. The default is no limit."""
    batch_size: int
    """The most messages of one pop, and so of one batch. The default is 500."""
    start_at: Literal["oldest", "new"] | datetime | None
    """Where a new group starts. An existing group is not moved. The default is the broker's, normally `oldest`."""


def default_backoff(attempt: int) -> float:
    """A wait varies by 10 % in either direction, so that partitions do not all return at once."""
    return doubling(_FIRST_BACKOFF, _MAX_BACKOFF, attempt, 0.9, 1.1)


class Settings:
    """The checked options of a consumer."""

    middleware: Sequence[Any] = ()
    on_thread = False
    """The handler is a plain function in a worker for asyncio."""

    def __init__(
        self, queue: str, handler: Callable[[Any], Any], batches: bool, validate: object, options: ConsumeOptions
    ) -> None:
        check.options("a consumer", options, ["validate", *ConsumeOptions.__annotations__])
        check.function("the handler", handler)
        self.handler, self.batches = handler, batches
        self.queue = check.name("the queue", queue)
        group, timeout = options.get("group"), options.get("handler_timeout")
        self.group = "__QUEUE_MODE__" if group is None else check.name("group", group)
        self._names = {"queue": self.queue} | ({} if group is None else {"group": self.group})
        self.concurrency = check.integer("concurrency", options.get("concurrency", 64), 1)
        self.lease = math.ceil(check.seconds("lease_seconds", options.get("lease_seconds", 60), 1, check.MAX_DELAY))
        self.batch_size = check.integer("batch_size", options.get("batch_size", 500), 1)
        self.handler_timeout = None if timeout is None else check.seconds("handler_timeout", timeout, 0.001)
        self.read = reader(validate)
        """Returns what the handler gets for a decoded payload."""
        self.queue_options: QueueOptions = {}
        self._backoff = options.get("backoff")
        if self._backoff is not None and not callable(self._backoff):
            check.seconds("backoff, unless it is a function,", self._backoff, 0, check.MAX_DELAY)
        self.defers_to_queue = self._backoff is None
        """The consumer has no `backoff`, so an active delay of the queue comes before the default."""
        query = {
            "consumerGroup": None if group is None else self.group,
            # A crash then counts towards max_deliveries only against a message that the consumer has isolated.
            "concurrent": True,
        }
        start = _start(options.get("start_at"), group)
        self.pop_path = with_query(route("/api/v1/pop/queue/{}", self.queue), query | start)

    def backoff_ms(self, attempt: int) -> int:
        backoff = default_backoff if self._backoff is None else self._backoff
        try:
            delay = check.seconds("its result", backoff(attempt) if callable(backoff) else backoff)
        except Exception as error:
            self.log("error", "the backoff function failed, so the default applies", error)
            delay = default_backoff(attempt)
        return check.delay_ms("the delay", min(delay, check.MAX_DELAY))

    def log(
        self, level: Literal["warning", "error"], text: str, cause: BaseException | None = None, **values: Any
    ) -> None:
        """Logs values as literals, so that names and errors cannot control a terminal."""
        pairs = " ".join(f"{k}={v!r}" for k, v in (self._names | values).items())
        getattr(log, level)(text + ": %s", pairs, exc_info=cause)


def check_defaults(what: str, options: ConsumeOptions, others: list[str]) -> Settings:
    """Checks the options of a worker or a job type. The group may come from the other."""
    check.options(what, options, [*others, *ConsumeOptions.__annotations__])
    return Settings("-", id, False, None, {"group": "-"} | options)


def _start(start_at: object, group: str | None) -> dict[str, str]:
    if start_at is None:
        return {}
    if start_at != "oldest" and group is None:
        raise InvalidInputError("start_at needs a group, because the default group starts at the oldest message")
    if start_at in ("oldest", "new"):
        return {"subscriptionMode": "all" if start_at == "oldest" else "new"}
    return {"subscriptionFrom": check.instant('start_at, unless it is "oldest" or "new",', start_at)}
