"""Gives each claim of one queue a handler. Threads and asyncio share it, and differ only in their `Runner`."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from queue import SimpleQueue
from time import monotonic, sleep
from typing import Protocol

from ._admission import Admission
from ._blocks import Blocks
from ._claim import Claim
from ._contact import Contact
from ._errors import QueenError, describe
from ._lease import AckWriter, Lease, lease_states
from ._message import Ack, Call, Popped
from ._places import Places
from ._poller import Poller
from ._process import unwritten_acks
from ._ranges import MAX_RANGE_TIME, RangeSizer
from ._settings import Settings
from ._stop import Stop
from ._threads import background
from ._transport import Transport

# How long the acks of a finished partition wait for the other partitions of their pop.
_ACK_LINGER = 0.005
# The same under a limit, for which a message counts as running until its ack.
_LIMITED_ACK_LINGER = 0.0005
# How long a partition keeps its handler while none is free, and the fewest messages of the pops after that.
_TIME_SLICE = 1.0
_MIN_LIMITED_BATCH = 16
# How often one call waits for the acks of other redeliveries, of which there may always be new ones.
_MAX_ACK_WAITS = 4
# How many suspects may wait for other queues without counting towards the concurrency. Each has a thread.
_MAX_SET_ASIDE = 256
# How many partitions a consumer remembers having ended early.
_MAX_REMEMBERED = 4096


class Runner(Protocol):
    def serve(self, claim: Claim) -> None:
        """Has handlers called, between `Dispatcher.begin` and `Dispatcher.finish`, until either says no."""

    def abandon(self) -> None:
        """A handler that is still running no longer counts."""

    def close(self) -> None: ...


class Dispatcher:
    runner: Runner

    def __init__(self, transport: Transport, settings: Settings, places: Places, stop: Stop) -> None:
        self.settings, self.places, self.stop, self.stopping = settings, places, stop, stop.requested
        self.contact = Contact(transport)
        self.acks, self.admission, self.poller = AckWriter(self.contact, settings), Admission(self), Poller(self)
        self.wake_watch: SimpleQueue[None] = SimpleQueue()
        stop.watches.append(self.wake_watch)
        self.unchecked = False
        """The broker cannot check leases, so only the next pop notices a pause."""
        self.blocks = Blocks(settings)
        self.claim_ended_at = self._all_busy_at = -math.inf
        self._unwritten = unwritten_acks.get()

        self.share = places.add(settings.concurrency)
        self.changed = self.share.changed  # protects the rest
        self.open: dict[Lease, set[Claim]] = {}
        self.ranges = RangeSizer()
        self.writers = 0
        self.busy = 0
        """The claims that run, or wait at a gate or for a place of the worker."""
        self._aside = 0
        self._ended: dict[Lease, list[Claim]] = {}  # those whose acks wait for a writer
        self._newest: dict[tuple[str, int], Claim] = {}  # by key
        self._returned: dict[tuple[str, int], int] = {}  # by key, the delivery that was ended in an orderly way
        self._waiting: deque[Claim] = deque()

    def fail(self, error: BaseException) -> None:
        if self.stop.failure is None:
            self.stop.failure = error
            self.settings.log("error", "the consumer stops after an error", error=describe(error))
        self.stop.request()

    def spawn(self, job: Callable[[], object]) -> None:
        def guarded() -> None:
            try:
                job()
            except Exception as error:
                self.fail(error)
            if self.stopping():
                self.wake_watch.put(None)

        background.get().submit(guarded)

    def receive(self, lease: Lease, messages: list[Popped]) -> None:
        partitions: dict[str, list[Popped]] = {}
        for popped in messages:
            partitions.setdefault(popped["partitionId"], []).append(popped)
        claims = [Claim(self.settings, self.acks, lease, each) for each in partitions.values()]
        if any(claim.is_range and len(claim.messages) > 1 for claim in claims):
            lease.shorten_at = lease.received + MAX_RANGE_TIME
        overtaken = []
        with self.changed:
            self.open[lease] = set(claims)
            for claim in claims:
                self.ranges.seen |= claim.is_range
                claim.after_crash = claim.repeated and self._returned.pop(claim.key, 0) != claim.delivery - 1
                if earlier := self._newest.get(claim.key):
                    earlier.successor = claim
                    overtaken.append(earlier)
                else:
                    self._waiting.append(claim)
                self._newest[claim.key] = claim
        for earlier in overtaken:
            earlier.lose()
        self._dispatch()

    def _dispatch(self) -> None:
        """Admits waiting claims, up to the queue's own limit. At a stop the watch hands them back."""
        with self.changed:
            free = 0 if self.stopping() else self.settings.concurrency - self.busy
            claims = [self._waiting.popleft() for _ in range(min(free, len(self._waiting)))]
            self.busy += len(claims)
            if self.busy < self.settings.concurrency:
                self.changed.notify_all()
        for claim in claims:
            self.admission.admit(claim)

    @contextmanager
    def set_aside(self) -> Iterator[None]:
        """Lets another claim be admitted while one waits. The places still limit the handlers."""
        with self.changed:
            count = int(self._aside < _MAX_SET_ASIDE)
            self._aside, self.busy = self._aside + count, self.busy - count
        self._dispatch()
        yield
        with self.changed:
            self._aside, self.busy = self._aside - count, self.busy + count

    def place(self, claim: Claim, then: Callable[[Claim], object]) -> None:
        """Goes on when the claim has a place of the worker, unless it is handed back first."""
        with self.changed:
            starts = self.places.request(self.share, claim, partial(then, claim))
        for start in starts:
            start()

    def vacate(self, claim: Claim) -> None:
        if claim.placed:
            claim.placed = False
            with self.changed:
                starts = self.places.release(self.share)
            for start in starts:
                start()

    def release_promised(self) -> None:
        with self.changed:
            count, self.share.promised = self.share.promised, 0
            starts = self.places.release(self.share, count)
        for start in starts:
            start()

    def hand_back_overdue(self) -> None:
        """Hands back the claims that have waited too long for a handler, and at a stop all that wait."""
        with self.changed:
            waiting = [*self._waiting, *self.share.waiting]
            overdue = [claim for claim in waiting if self.stopping() or self.admission.is_overdue(claim)]
            for claim in overdue:
                if not self.share.waiting.pop(claim, None):
                    self._waiting.remove(claim)
                    self.busy += 1
            if overdue:
                self.poller.note_hand_back()  # before a poller sees that nothing waits
            if self.stopping():
                self.changed.notify_all()
        for claim in overdue:
            self.hand_back(claim)

    def hand_back(self, claim: Claim) -> None:
        with self.changed:
            self.poller.note_hand_back()
        claim.late = True
        self.begin(claim)

    def serve(self, claim: Claim) -> None:
        # A suspect has had to wait for the others anyway.
        claim.late = claim.too_late and not claim.suspect
        claim.began = claim.slice_began = monotonic()
        self.runner.serve(claim)

    def begin(self, claim: Claim) -> Call | None:
        """Returns the next call of a claim, unless that has to end, or will be served again later."""
        make_room = claim.is_under_way and (self.admission.needs_room(claim) or self._slice_ended(claim))
        hand_back = self.stopping() or claim.late or make_room
        if not hand_back and (pause := self.blocks.pause(claim.paused_at)):
            claim.paused_at = monotonic()
            self.spawn(partial(self._serve_after, pause, claim))
            return None
        if claim.after_crash and not hand_back:
            if self._unwritten.events and claim.ack_waits < _MAX_ACK_WAITS:
                self.spawn(partial(self._await_acks, claim))
                return None
            claim.ack_waits = 0
        call = claim.next_call(hand_back)
        if call is None:
            self._end(claim)
        else:
            Blocks.call_began_at = monotonic()
        return call

    def _serve_after(self, seconds: float, claim: Claim) -> None:
        sleep(seconds)
        self.runner.serve(claim)

    def _await_acks(self, claim: Claim) -> None:
        claim.ack_waits = claim.ack_waits + 1 if self._unwritten.wait() else _MAX_ACK_WAITS
        self.runner.serve(claim)

    def finish(self, claim: Claim, call: Call, error: BaseException | None, abandoned: bool = False) -> bool:
        """Applies the result of a call, unless it has one already, and reports whether the claim goes on."""
        if not call.unsettled.acquire(blocking=False):
            return False
        if abandoned:
            self.runner.abandon()
        if passed := claim.settle(call, error, abandoned, self.stopping()):
            with self.changed:
                self.writers += 1
            self.spawn(partial(self._send, None, passed))
        if claim.acks is not None:
            self._end(claim)
            return False
        if claim.after_crash and claim.is_checkpoint():
            self.spawn(partial(self.report, claim.take_progress(), self._unwritten.add()))
        return True

    def report(self, progress: list[Ack], written: Callable[[], None] | None = None) -> None:
        # The last acks of each claim cover these too, so a failure needs no repeat.
        with suppress(QueenError):
            if progress:
                self.acks.send(progress)
        if written:
            written()

    def _slice_ended(self, claim: Claim) -> bool:
        """Reports whether a partition must make room. While a handler is free, none waits, so it may go on."""
        now = monotonic()
        if not claim.too_late:
            if now - claim.slice_began < _TIME_SLICE:
                return False
            if self.busy >= self.settings.concurrency or not self.places.room(self.share):
                self._all_busy_at = now
            # Slices often end together, and the handler that the first one freed is still waiting for its pop.
            if now - self._all_busy_at >= _TIME_SLICE / 2 and not self.unchecked:
                return False
        # Otherwise each slice would fetch a full batch and hand most of it back.
        self.poller.limit_batch(max(2 * claim.completed, _MIN_LIMITED_BATCH), now + 2 * _TIME_SLICE)
        return True

    def _end(self, claim: Claim) -> None:
        lease = claim.lease
        if claim.after_crash and claim.completed:
            claim.written = self._unwritten.add()
        self.admission.leave(claim)
        with self.changed:
            self.busy -= 1
            if claim.began:
                self.poller.note_claim(monotonic() - claim.began)
                claim.note_in(self.ranges)
            if claim.successor:
                claim.successor.ready_at = monotonic()
                self._waiting.append(claim.successor)
            else:
                del self._newest[claim.key]
            lost = claim.lost or monotonic() >= lease.expires  # A blocked watch has not noticed the expiry yet.
            if claim.completed < len(claim.messages) and not (claim.late or lost or claim.after_crash):
                if len(self._returned) >= _MAX_REMEMBERED:
                    self._returned.clear()
                self._returned[claim.key] = claim.delivery
            self.claim_ended_at = monotonic()
            self.open[lease].remove(claim)
            if not self.open[lease]:
                del self.open[lease]
                lease.ack_now.set()
            needs_writer = lease not in self._ended
            self._ended.setdefault(lease, []).append(claim)
            self.writers += needs_writer
        if claim.written:
            lease.ack_now.set()
        if needs_writer:
            self.spawn(partial(self._write, lease))
        # The queue's next claim must be waiting when the place is given away, or the queue would miss its turn.
        self._dispatch()
        self.vacate(claim)

    def _write(self, lease: Lease) -> None:
        """If the handlers are fast, one request acknowledges the whole pop."""
        lease.ack_now.wait(_LIMITED_ACK_LINGER if lease.rate_limited else _ACK_LINGER)
        with self.changed:
            claims = self._ended.pop(lease)
        self._send(lease, [ack for claim in claims for ack in claim.acks or ()], claims)

    def _send(self, lease: Lease | None, acks: list[Ack], claims: Sequence[Claim] = ()) -> None:
        """Writes acks as one of the `writers`."""
        try:
            self.acks.write(lease, acks)
        except Exception as error:
            self.fail(error)  # before the consumer can end
        for claim in claims:
            if claim.written:
                claim.written()
            # A crash counts against a suspect until its ack is written.
            claim.end_isolation()
        if freed := [claim.address for claim in claims if claim.acked_in_sql and claim.lease.rate_limited]:
            # The broker learns from this that their places of a limit are free, and otherwise within a second.
            with suppress(QueenError):
                lease_states(self.contact, "check", freed)
        with self.changed:
            self.writers -= 1
            self.changed.notify_all()
