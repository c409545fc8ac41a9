"""Pops, and gives each claim a handler. Threads and asyncio share it, and differ only in their `Runner`."""

from __future__ import annotations

import math
import threading
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from queue import SimpleQueue
from time import monotonic
from typing import Protocol

from ._claim import Claim
from ._errors import QueenError, UnavailableError, describe
from ._gate import gate
from ._json import encode
from ._lease import MAX_ACK_REQUESTS, AckWriter, Lease
from ._message import Ack, Call
from ._settings import POP_WAIT, Settings
from ._threads import background
from ._transport import Transport, retry_wait

# The least time between empty pops. A broker in maintenance responds at once.
_MIN_EMPTY_POP = 0.25
_MAX_PARTITIONS_PER_POP = 64
_HANDLERS_PER_POLLER = 16
_MAX_POLLERS = 8
# How long the acks of a finished partition wait for the other partitions of their pop.
_ACK_LINGER = 0.005
# How long a partition keeps its handler while none is free, and the fewest messages of the pops after that.
_TIME_SLICE = 1.0
_MIN_LIMITED_BATCH = 16
# A crash can leave thousands of suspects, and most crashes are no message's fault. After this much time on suspects
# without a crash, only those that have been delivered this often still run alone.
_ISOLATION_BUDGET = 30
_REPEATED_DELIVERY = 3


class Runner(Protocol):
    def serve(self, claim: Claim) -> None:
        """Has handlers called, between `Dispatcher.begin` and `Dispatcher.finish`, until either says no."""

    def abandon(self) -> None:
        """A handler that is still running no longer counts."""

    def close(self) -> None: ...


class Dispatcher:
    runner: Runner

    def __init__(self, transport: Transport, settings: Settings) -> None:
        self.transport, self.settings = transport, settings
        self.acks = AckWriter(transport, settings)
        # A signal handler may stop a consumer. It can take no lock, but it can set attributes and use a SimpleQueue.
        self.stopped_at = self.cancel_at = math.inf
        self.wake_watch: SimpleQueue[None] = SimpleQueue()
        self.failure: BaseException | None = None
        self.unchecked = False
        """The broker cannot check leases, so only the next pop notices a pause."""
        self._all_busy_at = self._limit_until = -math.inf
        self._limit = 0
        self._isolating = 0.0
        self._rate_limited = False

        self.changed = threading.Condition(threading.Lock())  # protects the rest
        self.open: dict[Lease, set[Claim]] = {}
        self.pollers = self.writers = self._busy = 0
        self._ended: dict[Lease, list[Claim]] = {}  # those whose acks wait for a writer
        self._newest: dict[str, Claim] = {}  # by partition id
        self._waiting: deque[Claim] = deque()

    def stopping(self) -> bool:
        return self.stopped_at < math.inf

    def stop(self, timeout: float = math.inf) -> None:
        self.cancel_at = min(self.cancel_at, monotonic() + timeout)
        self.stopped_at = min(self.stopped_at, monotonic())
        self.wake_watch.put(None)

    def fail(self, error: BaseException) -> None:
        if self.failure is None:
            self.failure = error
            self.settings.log("error", "the consumer stops after an error", error=describe(error))
        self.stop()

    def spawn(self, job: Callable[[], object]) -> None:
        def guarded() -> None:
            try:
                job()
            except Exception as error:
                self.fail(error)
            if self.stopping():
                self.wake_watch.put(None)

        background.get().submit(guarded)

    def add_poller(self) -> None:
        with self.changed:
            if self.pollers >= min(max(self.settings.concurrency // _HANDLERS_PER_POLLER, 1), _MAX_POLLERS):
                return
            self.pollers += 1
            is_first = self.pollers == 1
        self.spawn(partial(self._poll, is_first))

    def _poll(self, is_first: bool) -> None:
        """While there are no messages or no broker, only the first poller goes on."""
        failures, wait = 0, 0.0
        try:
            while self._await_capacity(wait):
                sent = monotonic()
                try:
                    found = self._pop()
                    if failures:
                        self.settings.log("warning", "pops succeed again")
                    failures = 0
                    wait = 0 if found else sent + _MIN_EMPTY_POP - monotonic()
                except UnavailableError as error:
                    found, failures = False, failures + 1
                    wait = retry_wait(failures, error)
                    self.settings.log("warning", "a pop failed and will be repeated", error=str(error))
                if not found and not is_first:
                    return
        except Exception as error:
            self.fail(error)  # before the consumer can end
        finally:
            with self.changed:
                self.pollers -= 1

    def _await_capacity(self, pause: float) -> bool:
        with self.changed:
            self.changed.wait_for(self.stopping, pause)
            while not self.stopping() and (self._busy >= self.settings.concurrency or self.writers >= MAX_ACK_REQUESTS):
                self.changed.wait()
        return not self.stopping()

    def _pop(self) -> bool:
        """Pops once, starts the work, and reports whether there was any."""
        settings, sent = self.settings, monotonic()
        batch = min(self._limit, settings.batch_size) if sent < self._limit_until else settings.batch_size
        timeout = self.transport.timeout + POP_WAIT
        # Under a rate limit, further partitions would be handed back.
        most = max(settings.concurrency - (self._busy if self._rate_limited else 0), 1)
        path = f"{settings.pop_path}&batch={batch}&partitions={min(most, _MAX_PARTITIONS_PER_POP)}"
        response = self.transport.send("GET", path, attempts=1, timeout=timeout)
        body = response.json or {}
        for damage in body.get("errors") or ():
            settings.log("error", "a partition cannot be read", damage=damage)
        if not body.get("messages"):
            return False
        # The response may have been delayed, but the broker granted the lease before its wait ended.
        lease = Lease(response, min(monotonic(), sent + POP_WAIT), settings.lease)
        self._rate_limited = lease.rate_limited
        claims: dict[str, Claim] = {}
        for popped in body["messages"]:
            if popped["partitionId"] not in claims:
                claims[popped["partitionId"]] = Claim(settings, self.acks, lease)
            claims[popped["partitionId"]].messages.append(popped)
        overtaken = []
        with self.changed:
            self.open[lease] = set(claims.values())
            for partition_id, claim in claims.items():
                if earlier := self._newest.get(partition_id):
                    earlier.successor = claim
                    overtaken.append(earlier)
                else:
                    self._waiting.append(claim)
                self._newest[partition_id] = claim
        for earlier in overtaken:
            earlier.lose()
        self.dispatch()
        self.add_poller()
        return True

    def dispatch(self) -> None:
        """Gives the free handlers to waiting claims. At a stop all go on, to be handed back."""
        with self.changed:
            free = len(self._waiting) if self.stopping() else self.settings.concurrency - self._busy
            claims = [self._waiting.popleft() for _ in range(min(free, len(self._waiting)))]
            self._busy += len(claims)
            if self.stopping() or self._busy < self.settings.concurrency:
                self.changed.notify_all()
        for claim in claims:
            # A suspect has to wait for the others anyway.
            claim.late = claim.too_late and not claim.messages[0].get("suspect")
            if self._needs_isolation(claim):
                self.spawn(partial(self._isolate, claim))
                continue
            claim.entrants = gate.get().enter()
            self._serve(claim) if claim.entrants.admitted else self.spawn(partial(self._serve, claim))

    def _serve(self, claim: Claim) -> None:
        if claim.entrants and not claim.entrants.admitted:
            gate.get().await_admission(claim.entrants, bool(claim.messages[0].get("suspect")), self.stopping)
        claim.slice_began = monotonic()
        # A hand-back needs no handler, and all may be busy.
        self.begin(claim) if self.stopping() else self.runner.serve(claim)

    def _needs_isolation(self, claim: Claim) -> bool:
        first = claim.messages[0]
        repeated = first.get("deliveryAttempt", 1) >= _REPEATED_DELIVERY
        return bool(first.get("suspect")) and (repeated or self._isolating < _ISOLATION_BUDGET) and not self.stopping()

    def _isolate(self, claim: Claim) -> None:
        """Waits until a suspect can run alone, and tells the broker."""
        # The suspects before it may spend the budget.
        waiting = gate.get().close(lambda: claim.lost or not self._needs_isolation(claim))
        if waiting is None:
            claim.entrants = gate.get().enter()
            return self._serve(claim)

        def end_isolation() -> None:
            self._isolating += gate.get().open(waiting)

        claim.end_isolation = end_isolation
        try:
            if not (claim.lost or claim.paused or self.stopping()):
                claim.apply_state(
                    self.transport.send("POST", "/api/v1/leases/isolate", encode(claim.address)).json["state"]
                )
        except QueenError as error:
            text = "a suspect was not isolated, so a crash will not count against it"
            self.settings.log("warning", text, partition=claim.messages[0]["partition"], error=str(error))
        self._serve(claim)

    def begin(self, claim: Claim) -> Call | None:
        """Returns the next call of a claim, unless that has to end."""
        make_room = claim.completed > 0 and (
            bool(claim.entrants and claim.entrants.awaited) or self._slice_ended(claim)
        )
        call = claim.next_call(hand_back=self.stopping() or claim.late or make_room)
        if call is None:
            self._end(claim)
        return call

    def finish(self, claim: Claim, call: Call, error: BaseException | None, abandoned: bool = False) -> bool:
        """Applies the result of a call, unless it has one already, and reports whether the claim goes on."""
        if not call.unsettled.acquire(blocking=False):
            return False
        if abandoned:
            self.runner.abandon()
        if isinstance(error, SystemExit | KeyboardInterrupt):
            self.fail(error)
        if passed := claim.settle(call, error, abandoned):
            with self.changed:
                self.writers += 1
            self.spawn(partial(self._send, None, passed))
        if claim.acks is not None:
            self._end(claim)
        return claim.acks is None

    def _slice_ended(self, claim: Claim) -> bool:
        """Reports whether a partition must make room. While a handler is free, none waits, so it may go on."""
        now = monotonic()
        if not claim.too_late:
            if now - claim.slice_began < _TIME_SLICE:
                return False
            if self._busy >= self.settings.concurrency:
                self._all_busy_at = now
            # Slices often end together, and the handler that the first one freed is still waiting for its pop.
            if now - self._all_busy_at >= _TIME_SLICE / 2 and not self.unchecked:
                return False
        # Otherwise each slice would fetch a full batch and hand most of it back.
        self._limit, self._limit_until = max(2 * claim.completed, _MIN_LIMITED_BATCH), now + 2 * _TIME_SLICE
        return True

    def _end(self, claim: Claim) -> None:
        lease = claim.lease
        if claim.entrants:
            gate.get().leave(claim.entrants)
        with self.changed:
            self._busy -= 1
            if claim.successor:
                self._waiting.append(claim.successor)
            else:
                del self._newest[claim.messages[0]["partitionId"]]
            self.open[lease].remove(claim)
            if not self.open[lease]:
                del self.open[lease]
                lease.ended.set()
            needs_writer = lease not in self._ended
            self._ended.setdefault(lease, []).append(claim)
            self.writers += needs_writer
        if needs_writer:
            self.spawn(partial(self._write, lease))
        self.dispatch()

    def _write(self, lease: Lease) -> None:
        """If the handlers are fast, one request acknowledges the whole pop."""
        lease.ended.wait(_ACK_LINGER)
        with self.changed:
            claims = self._ended.pop(lease)
        self._send(lease, [ack for claim in claims for ack in claim.acks or ()], claims)

    def _send(self, lease: Lease | None, acks: list[Ack], claims: Sequence[Claim] = ()) -> None:
        """Writes acks as one of the `writers`."""
        try:
            self.acks.write(lease, acks)
        except Exception as error:
            self.fail(error)  # before the consumer can end
        # A crash counts against a suspect until its ack is written.
        for claim in claims:
            if claim.end_isolation:
                claim.end_isolation()
        with self.changed:
            self.writers -= 1
            self.changed.notify_all()
