"""What the result of a handler means for its message."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import is_dataclass
from inspect import isawaitable, iscoroutinefunction
from typing import Any

from . import _check as check
from ._errors import InvalidInputError, describe
from ._message import T

Validate = type[T] | Callable[[Any], T | bool | None] | None
"""A pydantic model, or a function that converts a payload, tests it, or only raises."""

# How much of an error a broker records.
_MAX_ERROR_BYTES = 4096


class RetryAfter(Exception):
    """Raise it in a handler to get the message again after a delay, without using a retry. Its partition waits."""

    delay = 0.0
    """In seconds, and at most 7 days."""

    def __init__(self, delay: check.Seconds, reason: str = "the handler asked for a retry") -> None:
        super().__init__(delay, reason)  # Pickle passes these again, as when it is raised in a process pool.
        self.delay = min(max(check.seconds("the delay of RetryAfter", delay), 0), check.MAX_DELAY)

    def __str__(self) -> str:
        return str(self.args[-1])


class GiveUp(Exception):
    """Raise it in a handler to make the message a dead letter at once, even in a queue that halts."""


class Unprocessable(Exception):
    """A payload did not pass `validate`."""


def validator(given: Any) -> Callable[[Any], Any] | None:
    """Checks the option `validate`, because a wrong one would make a dead letter of every message."""
    if given is None:
        return None
    validate: Callable[[Any], Any] = getattr(given, "model_validate", given)
    takes_text = getattr(validate, "__name__", "").endswith("validate_json")
    if not callable(validate) or iscoroutinefunction(validate) or is_dataclass(validate) or takes_text:
        raise InvalidInputError(
            "validate must be a pydantic model, or a function of the decoded payload that is not async"
        )
    return validate


def validated(data: Any, validate: Callable[[Any], Any]) -> Any:
    try:
        result = validate(data)
        if result is False and data is not False:
            raise ValueError("validate returned False")
    except Exception as error:
        raise Unprocessable("the payload is not valid") from error
    if isawaitable(result):
        raise TypeError("validate must not be asynchronous")
    # Assertions return nothing and predicates a bool. Neither result is meant to replace the payload.
    return data if isinstance(result, bool | None) else result


def unwrapped(error: BaseException) -> BaseException:
    """Returns the only exception of a group, because a TaskGroup wraps even a `RetryAfter`."""
    members = getattr(error, "exceptions", []) if type(error).__name__.endswith("ExceptionGroup") else []
    return unwrapped(members[0]) if len(members) == 1 else error


def outcome_of(error: BaseException, interrupted: bool = False) -> dict[str, Any]:
    """Returns the members of the ack for what a handler raised. If it was interrupted, the message is not at fault."""
    # PostgreSQL can store neither NUL nor a lone surrogate, and the cut may divide a character.
    encoded = describe(error).replace("\0", "\ufffd").encode(errors="replace")
    text = encoded[:_MAX_ERROR_BYTES].decode(errors="ignore")
    if isinstance(error, RetryAfter):
        return {"status": "retry", "error": text, "delayMs": check.delay_ms("the delay", error.delay)}
    if isinstance(error, GiveUp | Unprocessable):
        return {"status": "dlq" if isinstance(error, GiveUp) else "unprocessable", "error": text}
    return {"status": "retry" if interrupted else "failed", "error": text}
