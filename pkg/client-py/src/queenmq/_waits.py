"""Waiting until a group has passed some messages."""

from __future__ import annotations

import math
import sys
import threading
from time import monotonic
from typing import Any, Literal, TypedDict, cast

from . import _check as check
from ._errors import InvalidInputError, UnauthenticatedError, UnavailableError
from ._job import queue_of
from ._json import encode
from ._outgoing import PushResult
from ._threads import PerProcess
from ._transport import Transport, retry_wait, route

WaitState = Literal["completed", "skipped", "halted", "paused", "timeout"]

# Proxies end requests that are silent for longer.
_MAX_REQUEST = 25
# How often a wait asks while it may not keep a request open. All of those together have two further limits.
_POLL_INTERVAL = 0.5
_MAX_POLLS_PER_SECOND = 100
_MAX_POLLS = 16
# A broker that stops ends waits at once.
_MIN_REQUEST = 0.05


def _max_open_requests() -> int:
    """Each needs a thread and a socket. Half of the process's files are left for everything else."""
    if sys.platform == "win32":
        return 256
    import resource

    files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return 1024 if files == resource.RLIM_INFINITY else min(files // 2, 1024)


_open_requests = PerProcess(lambda: threading.Semaphore(_max_open_requests()))
_polls = PerProcess(lambda: threading.Semaphore(_MAX_POLLS))


class WaitOptions(TypedDict, total=False):
    """What to wait for. Without `message` and `partition`, that is all that the queue holds now."""

    message: PushResult
    """The result of a push."""
    partition: check.Name
    """All that this partition holds now or, with `offset`, one message."""
    offset: int
    ordered: bool
    """False if `offset` is that of an unordered message."""
    timeout: check.Seconds
    """Up to an hour. The default is 30, and 0 returns the present state."""


class Wait:
    """One wait, as a series of requests. The caller sleeps between them, so a cancelled one sends no more."""

    _last_poll = -math.inf
    """The latest time for which any wait has planned to ask again."""

    def __init__(self, transport: Transport, queue: object, group: str, options: WaitOptions) -> None:
        self._transport, self._body = transport, _body(options)
        self._path = route("/api/v1/consumer-groups/{}/queues/{}/wait", group, queue_of(queue)[0])
        self._deadline, self._failures = monotonic() + self._body["timeout"] / 1000, 0

    def step(self) -> WaitState | float:
        """Returns the result, or the seconds until the next step."""
        began = monotonic()
        left = max(self._deadline - began, 0)
        stays_open = left > 0 and _open_requests.get().acquire(blocking=False)
        if not stays_open:
            _polls.get().acquire()
        wait = min(left, _MAX_REQUEST) if stays_open else 0
        try:
            body, timeout = encode(self._body | {"timeout": math.ceil(wait * 1000)}), self._transport.timeout + wait
            # A repeat must not wait as long again, so only a wait without any time has further attempts.
            attempts = 1 if self._body["timeout"] else None
            row = self._transport.send(
                "POST", self._path, body, attempts=attempts, timeout=timeout, expect="state"
            ).json
        except (UnavailableError, UnauthenticatedError) as error:
            self._failures += 1
            rejected = isinstance(error, UnauthenticatedError)
            if not left or (
                rejected and not (self._transport.token_may_recover and self._failures < self._transport.max_attempts)
            ):
                raise
            return self._at_most(retry_wait(self._failures, error))
        finally:
            (_open_requests if stays_open else _polls).get().release()
        self._failures = 0
        if row["state"] != "timeout" or (monotonic() >= self._deadline and (stays_open or not left)):
            return cast(WaitState, row["state"])
        if row.get("resume"):
            self._body["resume"] = row["resume"]
        if stays_open:
            return self._at_most(began + _MIN_REQUEST - monotonic())
        due = max(monotonic() + _POLL_INTERVAL, Wait._last_poll + 1 / _MAX_POLLS_PER_SECOND)
        if due < self._deadline:
            Wait._last_poll = due
        return self._at_most(due - monotonic())

    def _at_most(self, seconds: float) -> float:
        return max(min(seconds, self._deadline - monotonic()), 0.0)


def _body(options: WaitOptions) -> dict[str, Any]:
    """An option that is None by mistake is rejected, so that it does not make this a wait for something else."""
    check.options("wait_for", options, WaitOptions.__annotations__)
    members: dict[str, Any] = {"timeout": round(check.seconds("timeout", options.get("timeout", 30), 0, 3600) * 1000)}
    if "partition" in options:
        members["partition"] = check.name("partition", options["partition"])
    if "offset" in options:
        members["offset"] = check.integer("offset", options["offset"], 0, 2**63 - 2)
        if not check.boolean("ordered", options.get("ordered", True)):
            members["ordered"] = False
    if "message" not in options:
        return members
    if len(members) > 1:
        raise InvalidInputError("wait_for takes either message, or partition and offset")
    message = options["message"]
    if getattr(message, "partition_id", None) is None:
        raise InvalidInputError(
            "message must be the result of a push with an offset, so neither buffered nor delayed; "
            "to wait for a send_tx, wait for its partition after the commit"
        )
    return members | {"partitionId": message.partition_id, "offset": message.offset}
