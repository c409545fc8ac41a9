"""Combines the pushes of all callers into requests.

A partition is in at most one request at a time, and its messages stay queued until they have a result, so a retry
cannot reorder them. An unordered message counts as a partition of its own. Queues share no request, so one that is full
or slow holds up no other.
"""

from __future__ import annotations

import math
import threading
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from time import monotonic, sleep
from typing import Any

from . import _telemetry as telemetry
from ._errors import (
    BufferFullError,
    DeliveryTimeoutError,
    InvalidInputError,
    QueenError,
    UnauthenticatedError,
    UnavailableError,
)
from ._json import with_member
from ._outgoing import Outgoing, PushResult
from ._threads import background, log
from ._transport import Transport, retry_wait

_MAX_REQUESTS = 4  # for each queue
# What the library keeps of a waiting message beside its text.
_OVERHEAD_BYTES = 512
# A queue may always use this part of max_pending_bytes, so that the backlog of another holds it up in no way.
_OWN_PART = 64
_MAX_BATCH_MESSAGES = 1000
_MAX_BATCH_LENGTH = 1 << 20
# The least time between two warnings about pushes that keep failing.
_WARNING_INTERVAL = 10

Results = list[PushResult | BaseException]


class _Waiter:
    """A call that waits for the results of its messages."""

    def __init__(self, count: int) -> None:
        self.future: Future[Results] = Future()
        self.future.set_running_or_notify_cancel()  # The messages of a cancelled call are still sent.
        self.results: list[Any] = [None] * count
        self.open = count


@dataclass(eq=False, slots=True)
class _Partition:
    name: object
    messages: deque[_Pending] = field(default_factory=deque)
    failures: int = 0
    error: UnavailableError | None = None
    """Why the current attempt failed. Nothing later of the partition may be sent until the next one."""

    def wait(self) -> float:
        return max(min(retry_wait(self.failures, self.error), self.messages[0].deadline - monotonic()), 0)


@dataclass(eq=False, slots=True)
class _Pending:
    item: str
    transaction_id: str
    partition: _Partition
    deadline: float
    waiter: _Waiter
    index: int
    size: int
    end_span: telemetry.End | None
    result: PushResult | Exception | None = None


def size_of(message: Outgoing) -> int:
    payload, headers = message.payload, message.members.get("headers", {})
    size = len(payload) if payload.isascii() else len(payload.encode())
    return size + sum(len(name) + len(value) for name, value in headers.items()) + _OVERHEAD_BYTES


class Producer:
    """Keeps the pushes that wait within `max_pending_bytes`."""

    def __init__(self, transport: Transport) -> None:
        self.transport = transport
        self.lock = threading.Lock()  # protects the rest, the queues, and the messages of their partitions
        self._room = threading.Condition(self.lock)
        self._queues: dict[str, _Queue] = {}
        self._bytes = 0
        self.warned_at = -math.inf

    def push(self, messages: Sequence[Outgoing], wait: bool) -> Future[Results]:
        """Takes one or more messages of one queue. Without `wait`, it raises if there is no room for them."""
        name, sizes, limit = (
            messages[0].members["queue"],
            list(map(size_of, messages)),
            self.transport.max_pending_bytes,
        )
        waiter, deadline, size = _Waiter(len(messages)), monotonic() + self.transport.delivery_timeout, sum(sizes)
        with self.lock:
            while (
                (queue := self._queues.get(name))
                and self._bytes + size > limit
                and queue.bytes + size > limit / _OWN_PART
            ):
                if not wait:
                    raise BufferFullError(
                        f"the pushes that wait for their results have reached max_pending_bytes ({limit}); "
                        "await earlier ones first, or give them all to push_many, which waits for room"
                    )
                self._room.wait()
            if queue is None:
                queue = self._queues[name] = _Queue(self, name)
            self._bytes += size
            queue.bytes += size
        # Spans run the application's code, which must not hold the lock.
        ends = [telemetry.begin_send(self.transport, message) for message in messages]
        items = [with_member(members, "payload", payload) for members, payload, _ in messages]
        with self.lock:
            for i, (members, _, _) in enumerate(messages):
                partition = queue.partition(members["partition"] if members.get("ordered", True) else object())
                pending = _Pending(
                    items[i], members["transactionId"], partition, deadline, waiter, i, sizes[i], ends[i]
                )
                partition.messages.append(pending)
            queue.start_sender()
        return waiter.future

    def report(self, queue: _Queue, done: list[_Pending]) -> None:
        """Gives messages their results. The caller does not hold the lock."""
        for pending in done:
            if pending.end_span:
                pending.end_span(pending.result if isinstance(pending.result, Exception) else None)
        size, finished = sum(pending.size for pending in done), []
        with self.lock:
            self._bytes -= size
            queue.bytes -= size
            if done and not queue.bytes:
                del self._queues[queue.name]
            self._room.notify_all()
            for pending in done:
                pending.waiter.results[pending.index] = pending.result
                pending.waiter.open -= 1
                if pending.waiter.open == 0:
                    finished.append(pending.waiter)
        for waiter in finished:
            waiter.future.set_result(waiter.results)


class _Queue:
    """Sends the messages of one queue."""

    def __init__(self, producer: Producer, name: str) -> None:
        self._producer, self._transport, self._lock, self.name = producer, producer.transport, producer.lock, name
        self.bytes = 0
        self._partitions: dict[object, _Partition] = {}
        self._ready: deque[_Partition] = deque()
        self._resting: list[_Partition] = []  # those that wait for their next attempt
        self._done: list[_Pending] = []  # those whose results are still to be reported
        self._senders = 0
        self._starting = False

    def partition(self, name: object) -> _Partition:
        if (partition := self._partitions.get(name)) is None:
            partition = self._partitions[name] = _Partition(name)
            self._ready.append(partition)
        return partition

    @contextmanager
    def _changing(self) -> Iterator[None]:
        """Holds the lock, and afterwards reports the messages that have got their results."""
        with self._lock:
            yield
            done, self._done = self._done, []
        if done:
            self._producer.report(self, done)

    def start_sender(self) -> None:
        if self._ready and not self._starting and self._senders < _MAX_REQUESTS:
            background.get().submit(self._send)
            self._starting = True
            self._senders += 1

    def _send(self) -> None:
        with self._lock:
            self._starting = False
            batch = self._take()
            self.start_sender()
        outage = self._attempt(batch)
        with self._changing():
            failed = [p for p in dict.fromkeys(pending.partition for pending in batch) if self._release(p, outage)]
        if failed:
            # The sender waits itself, so a broker that is down gets few attempts however many partitions wait.
            sleep(failed[0].wait())
        with self._changing():
            if failed:
                self._ready = deque([p for p in self._ready if self._trim(p, outage)] + failed)
            self._senders -= 1
            self.start_sender()

    def _take(self) -> list[_Pending]:
        batch: list[_Pending] = []
        length = 0
        while self._ready:
            partition, before = self._ready.popleft(), len(batch)
            partition.error = None
            for pending in partition.messages:
                length += len(pending.item)
                if batch and (len(batch) == _MAX_BATCH_MESSAGES or length > _MAX_BATCH_LENGTH):
                    if len(batch) == before:
                        self._ready.appendleft(partition)
                    return batch
                batch.append(pending)
        return batch

    def _attempt(self, messages: list[_Pending]) -> UnavailableError | None:
        """Sets the result of each message or the error of its partition. Returns an error of the whole queue."""
        batch = [pending for pending in messages if not pending.partition.error]
        if not batch:
            return None
        body = f'{{"items":[{",".join(pending.item for pending in batch)}]}}'
        timeout = min(self._transport.timeout, self._transport.delivery_timeout)
        failures = 0
        while True:
            try:
                _apply(
                    batch,
                    self._transport.send(
                        "POST", "/api/v1/push", body, attempts=1, timeout=timeout, expect=len(batch)
                    ).json,
                )
                return None
            except Exception as error:
                failure, failures = error, failures + 1
            rotates = isinstance(failure, UnauthenticatedError) and self._transport.token_may_recover
            if not rotates or failures >= self._transport.max_attempts:
                break
            sleep(retry_wait(failures))
        head, tail = _divide(batch, failure)
        if tail:
            outage = self._attempt(head)
            for pending in tail:
                pending.partition.error = pending.partition.error or outage
            return outage or self._attempt(tail)
        for pending in batch:
            if isinstance(failure, UnavailableError):
                pending.partition.error = failure
            else:
                pending.result = failure
        return failure if isinstance(failure, UnavailableError) else None

    def _release(self, partition: _Partition, outage: Exception | None) -> bool:
        """Schedules what remains of a partition after an attempt, unless it reports that an outage holds it up."""
        error, queue = partition.error, self.name
        partition.failures = partition.failures + 1 if error else 0
        if not self._trim(partition, error):
            return False
        if not error:
            self._ready.append(partition)
            return False
        if monotonic() - self._producer.warned_at >= _WARNING_INTERVAL:
            self._producer.warned_at = monotonic()
            # A handler of the log may itself push, so it must not run under the lock.
            background.get().submit(partial(log.warning, "a push to %r failed and will be repeated: %s", queue, error))
        if not outage:
            if not self._resting:
                background.get().submit(partial(self._rest, partition.wait(), error))
            self._resting.append(partition)
        return outage is not None

    def _rest(self, wait: float, error: Exception) -> None:
        sleep(wait)
        with self._changing():
            resting, self._resting = self._resting, []
            self._ready.extend([p for p in resting if self._trim(p, error)])
            self.start_sender()

    def _trim(self, partition: _Partition, failure: Exception | None) -> bool:
        """Drops the messages that have a result, and returns whether the partition has others.

        Messages time out only after a failure, so that a long backlog does not fail while the broker takes it.
        """
        while partition.messages:
            pending = partition.messages[0]
            if pending.result is None:
                if not failure or monotonic() < pending.deadline:
                    return True
                pending.result = DeliveryTimeoutError(pending.transaction_id, failure)
            self._done.append(partition.messages.popleft())
        del self._partitions[partition.name]
        return False


def _divide(batch: list[_Pending], error: Exception) -> tuple[list[_Pending], list[_Pending]]:
    """Divides a request that was rejected as a whole because of some of its messages."""
    if isinstance(error, InvalidInputError) or (isinstance(error, QueenError) and error._is_blocked):
        half = (len(batch) + 1) // 2
        return batch[:half], batch[half:]
    return batch, []


def _apply(batch: list[_Pending], results: list[Any]) -> None:
    """Sets the results of each partition's messages up to its first failed one. The rest is sent again."""
    last_stored = {batch[i].partition: i for i, r in enumerate(results) if r["status"] in ("queued", "buffered")}
    for i, (pending, result) in enumerate(zip(batch, results, strict=True)):
        if pending.partition.error:
            continue
        if result["status"] in ("queued", "buffered", "duplicate"):
            position = result.get("partitionId"), result.get("offset")
            pending.result = PushResult(result["status"], result["message_id"], pending.transaction_id, *position)
            continue
        message = ": ".join(filter(None, [result.get("error") or "the message was not stored", result.get("detail")]))
        if last_stored.get(pending.partition, -1) > i:
            pending.result = QueenError(message)  # A retry would put it behind a later message.
        else:
            pending.partition.error = UnavailableError(message)


def only_result(results: Results) -> PushResult:
    if isinstance(results[0], BaseException):
        # The callers of one request share its error, and each needs a traceback of its own.
        raise copy(results[0]) from results[0].__cause__
    return results[0]
