"""Combines the pushes of all callers into requests.

A partition is in at most one request at a time, and its messages stay queued until they have a result, so a retry
cannot reorder them.
"""

from __future__ import annotations

import math
import threading
from collections import deque
from collections.abc import Sequence
from concurrent.futures import Future
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from time import monotonic, sleep
from typing import Any

from ._errors import (
    DeliveryTimeoutError,
    ForbiddenError,
    InvalidInputError,
    QueenError,
    QueueFullError,
    UnavailableError,
)
from ._json import with_member
from ._outgoing import Outgoing, PushManyError, PushResult
from ._threads import background, log
from ._transport import Transport, check_results, retry_wait

_MAX_REQUESTS = 4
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
    queue: str
    name: str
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
    result: PushResult | Exception | None = None


class Producer:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._lock = threading.Lock()  # protects the rest, and the messages of partitions
        self._partitions: dict[tuple[str, str], _Partition] = {}
        self._ready: deque[_Partition] = deque()
        self._resting: dict[str, list[_Partition]] = {}  # those of each queue that wait for their next attempt
        self._full: set[str] = set()  # the queues in which new partitions must rest too
        self._senders = 0
        self._starting = False
        self._warned_at = -math.inf

    def push(self, messages: Sequence[Outgoing]) -> Future[Results]:
        waiter, deadline = _Waiter(len(messages)), monotonic() + self._transport.delivery_timeout
        items = [with_member(members, "payload", payload) for members, payload, _ in messages]
        if not items:
            waiter.future.set_result([])
        with self._lock:
            for i, (members, _, _) in enumerate(messages):
                key = members["queue"], members["partition"]
                if (partition := self._partitions.get(key)) is None:
                    partition = self._partitions[key] = _Partition(*key)
                    self._ready.append(partition)
                partition.messages.append(_Pending(items[i], members["transactionId"], partition, deadline, waiter, i))
            self._start_sender()
        return waiter.future

    def _start_sender(self) -> None:
        if self._ready and not self._starting and self._senders < _MAX_REQUESTS:
            background.get().submit(self._send)
            self._starting = True
            self._senders += 1

    def _send(self) -> None:
        with self._lock:
            self._starting = False
            batch = self._take()
            self._start_sender()
        outage = self._attempt(batch)
        with self._lock:
            failed = [p for p in dict.fromkeys(pending.partition for pending in batch) if self._release(p, outage)]
        if failed:
            # The sender waits itself, so a broker that is down gets few attempts however many partitions wait.
            sleep(failed[0].wait())
        with self._lock:
            if failed:
                self._ready = deque([p for p in self._ready if self._trim(p, outage)] + failed)
            self._senders -= 1
            self._start_sender()

    def _take(self) -> list[_Pending]:
        batch: list[_Pending] = []
        length = 0
        while self._ready:
            partition, before = self._ready.popleft(), len(batch)
            if partition.queue in self._full:
                self._resting[partition.queue].append(partition)
                continue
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
        """Sets the result of each message or the error of its partition. Returns an error that concerns all queues."""
        batch = [pending for pending in messages if not pending.partition.error]
        if not batch:
            return None
        body = f'{{"items":[{",".join(pending.item for pending in batch)}]}}'
        timeout = min(self._transport.timeout, self._transport.delivery_timeout)
        try:
            results = self._transport.send("POST", "/api/v1/push", body, attempts=1, timeout=timeout).json
            _apply(batch, check_results(results, len(batch)))
            return None
        except Exception as error:
            failure = error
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
        return failure if isinstance(failure, UnavailableError) and not isinstance(failure, QueueFullError) else None

    def _release(self, partition: _Partition, outage: Exception | None) -> bool:
        """Schedules what remains of a partition after an attempt, unless it reports that an outage holds it up."""
        error, queue = partition.error, partition.queue
        partition.failures = partition.failures + 1 if error else 0
        if not self._trim(partition, error):
            return False
        if not error:
            self._ready.append(partition)
            return False
        if monotonic() - self._warned_at >= _WARNING_INTERVAL:
            self._warned_at = monotonic()
            # A handler of the log may itself push, so it must not run under the lock.
            background.get().submit(partial(log.warning, "a push to %r failed and will be repeated: %s", queue, error))
        if not outage:
            if queue not in self._resting:
                background.get().submit(partial(self._rest, queue, partition.wait(), error))
            self._resting.setdefault(queue, []).append(partition)
            if isinstance(error, QueueFullError):
                self._full.add(queue)
        return outage is not None

    def _rest(self, queue: str, wait: float, error: Exception) -> None:
        sleep(wait)
        with self._lock:
            self._full.discard(queue)
            self._ready.extend([p for p in self._resting.pop(queue) if self._trim(p, error)])
            self._start_sender()

    def _trim(self, partition: _Partition, failure: Exception | None) -> bool:
        """Reports and drops the messages that have a result, and returns whether the partition has others.

        Messages time out only after a failure, so that a long backlog does not fail while the broker takes it.
        """
        while partition.messages:
            pending = partition.messages[0]
            if pending.result is None:
                if not failure or monotonic() < pending.deadline:
                    return True
                pending.result = DeliveryTimeoutError(pending.transaction_id, failure)
            waiter = partition.messages.popleft().waiter
            waiter.results[pending.index] = pending.result
            waiter.open -= 1
            if waiter.open == 0:
                waiter.future.set_result(waiter.results)
        del self._partitions[partition.queue, partition.name]
        return False


def _divide(batch: list[_Pending], error: Exception) -> tuple[list[_Pending], list[_Pending]]:
    """Divides a request that was rejected as a whole because of some of its messages."""
    if isinstance(error, InvalidInputError):
        half = (len(batch) + 1) // 2
        return batch[:half], batch[half:]
    if not isinstance(error, QueueFullError | ForbiddenError):
        return batch, []
    queues = list(dict.fromkeys(pending.partition.queue for pending in batch))
    head = set(queues[: (len(queues) + 1) // 2])
    return [p for p in batch if p.partition.queue in head], [p for p in batch if p.partition.queue not in head]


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


def all_stored(results: Results) -> list[PushResult]:
    stored = [result for result in results if isinstance(result, PushResult)]
    if len(stored) < len(results):
        raise PushManyError(results)
    return stored
