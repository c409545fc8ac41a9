"""Timers and schedules."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, TypedDict

from . import _check as check
from ._errors import InvalidInputError, QueenError
from ._json import parse_time, present, with_member
from ._outgoing import MESSAGE_OPTIONS, MessageOptions, Outgoing, prepare
from ._transport import Transport, check_results


@dataclass(frozen=True)
class Timer:
    """A timer that was set."""

    status: Literal["scheduled", "rescheduled"]
    """`rescheduled` means that it has replaced an earlier timer with this key."""
    deliver_at: datetime


class ScheduleOptions(TypedDict, total=False):
    """The options of a schedule, which needs either `cron` or `every`."""

    cron: str | None
    """Five fields, or a name such as `@daily`."""
    timezone: str | None
    """An IANA time zone for `cron`. The default is UTC."""
    every: check.Seconds | None
    """An interval of at least a second."""
    paused: bool
    partition: check.Name | None
    ordered: bool | None
    headers: Mapping[str, str] | None


@dataclass(frozen=True)
class Schedule:
    """A stored schedule."""

    cron: str | None
    timezone: str | None
    every: float | None
    partition: str
    paused: bool
    next_at: datetime | None
    """None while the schedule is paused."""
    last_at: datetime | None
    """None before the first message."""
    last_error: str | None
    """Why the instant that is due cannot be fired."""
    ordered: bool = True


def timer_message(
    queue: object, key: check.Name, data: object, delay: check.Seconds, options: MessageOptions
) -> Outgoing:
    message = prepare("set_timer", ("delay", *MESSAGE_OPTIONS), queue, data, options)
    timer = {"op": "schedule", "timerKey": check.name("the key", key), "delayMs": check.delay_ms("delay", delay)}
    message.members.update(timer)
    return message


def timer_operation(message: Outgoing) -> str:
    members = dict(message.members)
    members["txn"] = members.pop("transactionId")
    return with_member(members, "payloadJson", message.payload)


def send(transport: Transport, operations: list[str]) -> list[Any]:
    body = f'{{"operations":[{",".join(operations)}]}}'
    response = transport.send("POST", "/api/v1/timers", body, idempotent=False, expect="results")
    return check_results(response.json["results"], len(operations))


def timer_of(result: dict[str, Any]) -> Timer:
    if not result["ok"]:
        raise QueenError(f"the timer was not set: {result['status']}", code=result["status"])
    return Timer(result["status"], parse_time(result["deliverAt"]))


def schedule_body(queue: object, data: object, options: ScheduleOptions) -> str:
    """It has no span, because its messages do not belong to the trace in which it was set."""
    members, payload, _ = prepare("set_schedule", ScheduleOptions.__annotations__, queue, data, options)
    cron, every = options.get("cron"), options.get("every")
    if (cron is None) == (every is None):
        raise InvalidInputError("a schedule needs either cron or every")
    every_ms = None if every is None else round(check.seconds("every", every, 1) * 1000)
    timing = present(cron=cron, timezone=options.get("timezone"), everyMs=every_ms, paused=options.get("paused"))
    message = present(partition=members["partition"], ordered=members.get("ordered"), headers=members.get("headers"))
    return with_member(timing | message, "payload", payload)


def schedule_of(row: dict[str, Any]) -> Schedule:
    every = row["everyMs"] and row["everyMs"] / 1000
    next_at, last_at = (row[name] and parse_time(row[name]) for name in ("nextAt", "lastAt"))
    timing, ordered = (row["cron"], row["timezone"], every), row.get("ordered", True)
    return Schedule(*timing, row["partition"], row["paused"], next_at, last_at, row["lastError"], ordered)
