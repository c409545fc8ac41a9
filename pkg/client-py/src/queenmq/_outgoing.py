"""A message on its way to a broker."""

from __future__ import annotations

import uuid
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, TypedDict

from . import _check as check
from ._errors import InvalidInputError, QueenError
from ._job import JobType, queue_of
from ._json import encode
from ._message import T

if TYPE_CHECKING:
    from typing_extensions import Required


class MessageOptions(TypedDict, total=False):
    """Where a message goes, and what it carries beside its payload."""

    partition: check.Name | None
    """The unit of order, such as a user or an order. The default is `Default`."""
    ordered: bool | None
    """With False, the message waits for no other and holds up none. Its partition still counts for shares, limits,
    pauses and deduplication. The default is that of the job type, or else True."""
    transaction_id: check.Name | None
    """A second message with this id in the same partition is a duplicate. By default one is generated."""
    headers: Mapping[str, str] | None


class PushOptions(MessageOptions, total=False):
    """The options of a push. A delayed message holds up no other, and needs a running sweeper."""

    delay: check.Seconds | None
    deliver_at: datetime | None


class _Data(TypedDict):
    data: Any


if TYPE_CHECKING:

    class PushItem(PushOptions, Generic[T]):
        """One message of `push_many`: a dict with `data` and the options of a push."""

        data: Required[T]

else:

    class PushItem(_Data, PushOptions):
        """One message of `push_many`: a dict with `data` and the options of a push."""

        # A TypedDict cannot be generic before Python 3.11.
        __class_getitem__ = classmethod(lambda cls, _: cls)


@dataclass(frozen=True, slots=True)
class PushResult:
    """The result of a stored message."""

    status: Literal["queued", "duplicate", "buffered"]
    """`duplicate` means that the partition already had the transaction id, perhaps from an attempt whose response was
    lost. `buffered` means that the message is in the broker's spool."""
    id: str
    transaction_id: str
    partition_id: str | None = None
    """With `offset`, where the message or its original is stored, unless it is buffered or delayed."""
    offset: int | None = None


class PushManyError(QueenError):
    """Some messages of `push_many` failed. The others are stored."""

    def __init__(self, results: list[PushResult | BaseException]) -> None:
        errors = [result for result in results if isinstance(result, BaseException)]
        super().__init__(f"{len(errors)} of {len(results)} messages failed: {errors[0]}")
        self.results = results
        """The result or the error of each message that was read, in the order of the call."""
        self.__cause__ = errors[0]


class Outgoing(NamedTuple):
    """A checked message with its id. It shares nothing with the caller, who may change the arguments afterwards."""

    members: dict[str, Any]
    payload: str
    generated_id: bool


MESSAGE_OPTIONS = tuple(MessageOptions.__annotations__)
PUSH_OPTIONS = tuple(PushOptions.__annotations__)


def is_ordered(job: JobType[Any] | None, options: Mapping[str, Any]) -> bool:
    given = options.get("ordered")
    return (job is None or job.ordered) if given is None else check.boolean("ordered", given)


def prepare(call: str, known: Collection[str], queue: object, data: object, options: Mapping[str, Any]) -> Outgoing:
    """Checks a message of a call that has the known options, and generates its id before the first attempt."""
    check.options(call, options, known)
    partition, given_id, headers = options.get("partition"), options.get("transaction_id"), options.get("headers") or {}
    if not isinstance(headers, Mapping) or not all(isinstance(part, str) for pair in headers.items() for part in pair):
        raise InvalidInputError("headers must be a mapping whose names and values are str")
    name, job = queue_of(queue)
    payload, value = job._write(data) if job else (encode(data), None)
    if partition is None and job and job._partition:
        partition = check.name(f"the partition of {job!r}", job._partition(value))
    members: dict[str, Any] = {
        "queue": name,
        "partition": "Default" if partition is None else check.name("partition", partition),
        "transactionId": str(uuid.uuid4()) if given_id is None else check.name("transaction_id", given_id),
    }
    if not is_ordered(job, options):
        members["ordered"] = False
    if headers:
        members["headers"] = dict(headers)
    delay, deliver_at = options.get("delay"), options.get("deliver_at")
    if deliver_at is not None:
        if delay is not None:
            raise InvalidInputError("give either delay or deliver_at, not both")
        members["deliverAt"] = check.instant("deliver_at", deliver_at)
    elif delay is not None and (delay_ms := check.delay_ms("delay", delay)):
        members["delayMs"] = delay_ms
    return Outgoing(members, payload, given_id is None)


def prepare_item(queue: object, item: object) -> Outgoing:
    if not isinstance(item, Mapping) or "data" not in item:
        raise InvalidInputError('a message of push_many must be a dict with its payload under "data"')
    return prepare("a message of push_many", ("data", *PUSH_OPTIONS), queue, item["data"], item)
