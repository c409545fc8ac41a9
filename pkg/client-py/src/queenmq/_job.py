"""The definition of a kind of job, which producers and workers share."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from types import UnionType
from typing import TYPE_CHECKING, Any, Generic, Union, cast

from . import _check as check
from . import _configure as configure
from ._compare import difference
from ._errors import InvalidInputError, describe, is_a
from ._json import RawJson, decode
from ._message import T
from ._outcome import Unprocessable, reader, validated
from ._payload import loader, written
from ._queue_options import QueueOptions
from ._settings import ConsumeOptions, check_defaults

if TYPE_CHECKING:
    from typing_extensions import Unpack


class _Nothing:
    """Has no instances."""


Payload = Union[T, Callable[[T], _Nothing]]  # noqa: UP007
"""Is `T`. With a function in the union, mypy takes `T` from the job type first, and so accepts a literal TypedDict."""


class JobType(Generic[T]):
    """A queue with the type of its payload and its options. Use it in place of the queue's name.

    `payload` is a pydantic model, a dataclass, a TypedDict, or a type such as `list[int]`. A handler gets an instance
    that equals the one that was pushed, or else the push raises an `InvalidInputError`.

    `partition` returns the partition of a payload, unless a push names one. With `ordered=False`, its jobs are
    independent and need no partition to run in parallel. `validate` is a further check of the instance, at the push and
    before the handler. A worker merges `queue_options` into the options of the queue when it starts. `ConsumeOptions`
    describes the rest.
    """

    def __init__(
        self,
        queue: str,
        payload: type[T] | UnionType,
        *,
        partition: Callable[[T], check.Name] | None = None,
        ordered: bool = True,
        validate: Callable[[T], T | bool | None] | None = None,
        queue_options: QueueOptions | None = None,
        **options: Unpack[ConsumeOptions],
    ) -> None:
        self.queue = check.name("the queue", queue)
        check_defaults("a job type", options, ["partition", "ordered", "validate", "queue_options"])
        if partition is not None:
            check.function("the partition of a job type", partition)
        self.ordered = check.boolean("ordered", ordered)
        self.options, self.queue_options = options, queue_options or {}
        configure.body(queue, self.queue_options)
        self._load, self._partition, self._validate = loader(payload), partition, reader(validate)

    def __repr__(self) -> str:
        return f"JobType({self.queue!r})"

    def _read(self, data: Any) -> T:
        """Returns what the handler gets for a decoded payload."""
        return self._checked(validated(data, self._load, converts=True))

    def _checked(self, value: Any) -> T:
        return cast(T, self._validate(value) if self._validate else value)

    def _write(self, data: object) -> tuple[str, T]:
        """Returns the text of a payload, and what the handler will get for it."""
        try:
            text, value = self._round_trip(data)
            return text, self._checked(value)
        except Unprocessable as error:
            cause = error.__cause__ or error
            raise InvalidInputError(f"the payload is not valid for {self!r}: {describe(cause)}") from cause

    def _round_trip(self, data: object) -> tuple[str, Any]:
        def attempt(faithful: bool) -> tuple[str, Any]:
            text = written(data, faithful)
            value = validated(decode(text), self._load, converts=True)
            if not is_a(data, RawJson) and (where := difference(data, value, True, again=not faithful)) is not None:
                what = f"payload{where}" if where else f"the {type(data).__name__}"
                raise InvalidInputError(f"{what} would not arrive as it is in {self!r}; check its type")
            return text, value

        try:
            return attempt(True)
        except (InvalidInputError, Unprocessable):
            # A Decimal in a field of the type Any must be a number, and a union may need all fields to tell its choice.
            with suppress(InvalidInputError, Unprocessable):
                return attempt(False)
            raise


def queue_of(given: object) -> tuple[str, JobType[Any] | None]:
    """Returns the name of a queue that is given by its name or its job type, and that job type."""
    if not isinstance(given, str) and is_a(given, JobType):
        job = cast(JobType[Any], given)
        return job.queue, job
    return check.name("the queue", given), None
