"""Checks of arguments, for programs without a type checker."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from datetime import datetime, timedelta, timezone
from uuid import UUID

from ._errors import InvalidInputError

Seconds = float | timedelta
Name = str | int | UUID

MAX_DELAY = 7 * 24 * 3600.0
"""The longest retry delay and lease that a broker accepts."""


def _show(value: object) -> str:
    return repr(value) if isinstance(value, str | int | float | timedelta | datetime | None) else type(value).__name__


def options(call: str, given: Iterable[str], known: Collection[str]) -> None:
    """Rejects options that the call does not have, because a misspelled one would have no effect."""
    for option in given:
        if option not in known:
            raise InvalidInputError(f"{call} has no option {option!r}; its options are {', '.join(known)}")


def name(what: str, value: object) -> str:
    """Returns a name as text. The id of a row is a usual name, so integers and UUIDs are accepted too."""
    if isinstance(value, int) and not isinstance(value, bool):
        return int.__repr__(value)
    if isinstance(value, UUID):
        return str(value)
    # A lone surrogate has no form in UTF-8.
    if isinstance(value, str) and value and (value.isascii() or not any("\ud800" <= c <= "\udfff" for c in value)):
        return str.__str__(value)  # The value of an enum, and not its name.
    raise InvalidInputError(f"{what} must be valid Unicode text that is not empty, and is {_show(value)}")


def integer(what: str, value: object, least: int, most: int = 2**31 - 1) -> int:
    if isinstance(value, int) and not isinstance(value, bool) and least <= value <= most:
        return value
    raise InvalidInputError(f"{what} must be an integer from {least} to {most}, and is {_show(value)}")


def seconds(what: str, value: object, least: float = -math.inf, most: float = math.inf) -> float:
    number = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(number, int | float) and type(number) is not bool and abs(number) < 1e15 and least <= number <= most:
        return number
    bounds = (f" of at least {least:g}" if least > -math.inf else "") + (f" up to {most:g}" if most < math.inf else "")
    raise InvalidInputError(f"{what} must be a timedelta or a number of seconds{bounds}, and is {_show(value)}")


def delay_ms(what: str, value: object) -> int:
    """Returns a delay in whole milliseconds. One that has already passed means none."""
    return math.ceil(round(max(seconds(what, value), 0) * 1000, 6))


def instant(what: str, value: object) -> str:
    """Returns a time as the API takes it."""
    if not isinstance(value, datetime) or value.utcoffset() is None:
        raise InvalidInputError(f"{what} must be a datetime with a time zone, and is {_show(value)}")
    return value.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")


def boolean(what: str, value: object) -> bool:
    if isinstance(value, bool):
        return value
    raise InvalidInputError(f"{what} must be True or False, and is {_show(value)}")


def function(what: str, value: object) -> None:
    if not callable(value):
        raise InvalidInputError(f"{what} must be a function, and is {_show(value)}")
