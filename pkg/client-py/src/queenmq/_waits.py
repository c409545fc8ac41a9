"""Waiting until a group has passed some messages."""

from __future__ import annotations

from typing import Any, Literal, TypedDict

from . import _check as check
from ._errors import InvalidInputError
from ._outgoing import PushResult

WaitState = Literal["completed", "skipped", "halted", "paused", "timeout"]


class WaitOptions(TypedDict, total=False):
    """What to wait for. Without `message` and `partition`, that is all that the queue holds now."""

    message: PushResult
    """The result of a push."""
    partition: check.Name
    """All that this partition holds now or, with `offset`, one message."""
    offset: int
    timeout: check.Seconds
    """Up to an hour. The default is 30, and 0 returns the present state."""


def body(options: WaitOptions) -> dict[str, Any]:
    """An option that is None by mistake is rejected, so that it does not make this a wait for something else."""
    check.options("wait_for", options, WaitOptions.__annotations__)
    members: dict[str, Any] = {"timeout": round(check.seconds("timeout", options.get("timeout", 30), 0, 3600) * 1000)}
    if "partition" in options:
        members["partition"] = check.name("partition", options["partition"])
    if "offset" in options:
        members["offset"] = check.integer("offset", options["offset"], 0, 2**63 - 2)
    if "message" not in options:
        return members
    if len(members) > 1:
        raise InvalidInputError("wait_for takes either message, or partition and offset")
    message = options["message"]
    if getattr(message, "partition_id", None) is None:
        raise InvalidInputError("message must be the result of a push with an offset, so neither buffered nor delayed")
    return members | {"partitionId": message.partition_id, "offset": message.offset}
