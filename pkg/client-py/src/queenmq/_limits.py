"""The limits of a group."""

from __future__ import annotations

from typing import Any, TypedDict, cast

from . import _check as check
from ._job import queue_of
from ._json import encode
from ._transport import route


class Limits(TypedDict, total=False):
    """The limits of a group in a queue. They hold over all brokers and consumers, and count redeliveries."""

    rate_per_second: float
    """The messages per second for the whole group. It may be a fraction, down to one a day."""
    burst: int
    """How many of them may come at once. The default is one second's worth, and at least 1."""
    partition_rate_per_second: float
    """The messages per second for each partition by itself."""
    partition_burst: int
    share_rate_per_second: float
    """The messages per second for each share: the prefix before the queue's separator, or else the partition."""
    share_burst: int
    max_running: int
    """The most messages in handlers at once, up to 10,000."""
    share_max_running: int
    """The same for each share."""


_MEMBERS = {
    "rate_per_second": "ratePerSecond",
    "burst": "burst",
    "partition_rate_per_second": "partitionRatePerSecond",
    "partition_burst": "partitionBurst",
    "share_rate_per_second": "shareRatePerSecond",
    "share_burst": "shareBurst",
    "max_running": "maxRunning",
    "share_max_running": "shareMaxRunning",
}


def path(queue: object, group: str) -> str:
    return route("/api/v1/consumer-groups/{}/queues/{}/limits", group, queue_of(queue)[0])


def body(limits: Limits) -> str:
    check.options("set_limits", limits, _MEMBERS)
    return encode({_MEMBERS[name]: value for name, value in limits.items()})


def limits_of(response: dict[str, Any]) -> Limits:
    return cast(Limits, {name: response[member] for name, member in _MEMBERS.items() if response.get(member)})
