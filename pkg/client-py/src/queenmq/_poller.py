"""Pops as much of one queue as its handlers can soon begin."""

from __future__ import annotations

import math
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from . import _configure as configure
from ._errors import UnavailableError
from ._lease import MAX_ACK_REQUESTS, Lease
from ._settings import POP_WAIT
from ._transport import retry_wait

if TYPE_CHECKING:
    from ._dispatcher import Dispatcher

# The least time between empty pops. A broker in maintenance responds at once.
_MIN_EMPTY_POP = 0.25
_MAX_PARTITIONS_PER_POP = 64
_HANDLERS_PER_POLLER = 16
_MAX_POLLERS = 8
# After a hand-back, pops fetch ahead again once so many claims in a row have each taken less than this time.
_QUICK_CLAIMS = 8
_QUICK_CLAIM = 0.25
# How soon a poller notices that a suspect has ended.
_GATE_POLL = 0.05
# The least time between the warnings of one outage.
_WARN_INTERVAL = 10


class Poller:
    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher, self._settings = dispatcher, dispatcher.settings
        self._batch, self._batch_until = 0, -math.inf
        self._rate_limited = False
        self._warned_at = -math.inf
        self._configured = not self._settings.queue_options
        # The dispatcher's lock protects the rest.
        self.threads = 0
        self._unproven = 0  # the quick claims that are still needed
        self._backlog = False  # The broker has messages that were handed back.

    def add_thread(self) -> None:
        most = (
            1 if self._polls_alone() else min(max(self._settings.concurrency // _HANDLERS_PER_POLLER, 1), _MAX_POLLERS)
        )
        with self._dispatcher.changed:
            if self.threads >= most:
                return
            self.threads += 1
            is_first = self.threads == 1
        self._dispatcher.spawn(partial(self._poll, is_first))

    def _polls_alone(self) -> bool:
        """Reports whether only the first thread may pop, because several would each ask for all free handlers.

        Under a limit, an unordered message that waits for one keeps another worker from running it.
        """
        return self._unproven > 0 or (self._rate_limited and self._dispatcher.ranges.seen)

    def limit_batch(self, size: int, until: float) -> None:
        self._batch, self._batch_until = size, until

    def note_hand_back(self) -> None:
        self._unproven, self._backlog = _QUICK_CLAIMS, True

    def note_claim(self, seconds: float) -> None:
        if self._unproven:
            self._unproven = self._unproven - 1 if seconds < _QUICK_CLAIM else _QUICK_CLAIMS
            self._backlog = self._backlog and self._unproven > 0

    def _poll(self, is_first: bool) -> None:
        """While there are no messages or no broker, or handlers are slow, only the first thread goes on."""
        dispatcher, failures, pause = self._dispatcher, 0, 0.0
        try:
            while partitions := self._await_capacity(pause, is_first):
                # Health is known sooner after a pop that does not wait, and a long poll must hold no place.
                waits = dispatcher.contact.accepted and not failures and not dispatcher.share.promised
                sent = monotonic()
                try:
                    found = self._pop(partitions, waits)
                    if sent > self._warned_at > -math.inf:
                        self._warned_at = -math.inf
                        self._settings.log("warning", "pops succeed again")
                    failures = 0
                    pause = 0 if found or not waits else sent + _MIN_EMPTY_POP - monotonic()
                except UnavailableError as error:
                    found, failures = False, failures + 1
                    pause = retry_wait(failures, error)
                    if monotonic() >= self._warned_at + _WARN_INTERVAL:
                        self._warned_at = monotonic()
                        self._settings.log("warning", "a pop failed and will be repeated", error=str(error))
                if is_first:
                    dispatcher.release_promised()
                elif not found:
                    return
        except Exception as error:
            dispatcher.fail(error)  # before the consumer can end
        finally:
            with dispatcher.changed:
                self.threads -= 1

    def _await_capacity(self, pause: float, is_first: bool) -> int:
        """Returns how many partitions to ask for, or 0 if the thread is to end."""
        dispatcher, share, limit = self._dispatcher, self._dispatcher.share, self._settings.concurrency
        with dispatcher.changed:
            dispatcher.changed.wait_for(dispatcher.stopping, pause)
            while not dispatcher.stopping() and (is_first or not self._polls_alone()):
                free, closed = limit - dispatcher.busy, dispatcher.admission.is_closed()
                ready = free > 0 and not share.waiting and dispatcher.writers < MAX_ACK_REQUESTS and not closed
                if is_first:
                    # Without a place, the messages that were handed back would only be handed back again.
                    share.wanted = free if ready and self._backlog else 0
                    for start in dispatcher.places.assign():
                        dispatcher.spawn(start)
                    if share.promised:
                        share.wanted = 0
                        return share.promised
                if ready and not self._backlog:
                    # Under a rate limit too, further partitions would be handed back.
                    ahead = not self._unproven and not self._rate_limited
                    return limit if ahead else max(min(free, dispatcher.places.room(share)), 1)
                dispatcher.changed.wait(_GATE_POLL if closed else None)
        return 0

    def _size(self, batch: int, partitions: int) -> str:
        dispatcher, settings = self._dispatcher, self._settings
        if not dispatcher.ranges.seen:
            return f"partitions={min(partitions, _MAX_PARTITIONS_PER_POP)}"
        with dispatcher.changed:
            size = dispatcher.ranges.size(batch, settings.batches, self._rate_limited)
        # The broker makes the claims of one partition one after the other, so many handlers need large pops.
        most = batch if self._polls_alone() else max(_MAX_PARTITIONS_PER_POP, settings.concurrency // _MAX_POLLERS)
        return f"partitions={min(partitions, most)}&unorderedBatch={size}"

    def _pop(self, partitions: int, waits: bool) -> bool:
        """Pops once, starts the work, and reports whether there was any."""
        dispatcher, settings, contact = self._dispatcher, self._settings, self._dispatcher.contact
        if not self._configured:
            body = configure.body(settings.queue, settings.queue_options)
            response = contact.send("POST", configure.PATH, body, probe=0, attempts=1, expect="options")
            configure.result(settings.queue, response)
            self._configured = True
        sent, wait = monotonic(), POP_WAIT if waits else 0
        batch = min(self._batch, settings.batch_size) if sent < self._batch_until else settings.batch_size
        path = f"{settings.pop_path}&batch={batch}&{self._size(batch, partitions)}"
        lease_seconds = dispatcher.blocks.lease
        path += f"&leaseSeconds={lease_seconds}"
        path += f"&wait=true&timeout={round(wait * 1000)}" if waits else "&wait=false"
        timeout = contact.transport.timeout + wait
        response = contact.send("GET", path, probe=wait, attempts=1, timeout=timeout, expect="messages")
        contact.accepted, found = True, response.json or {}
        for damage in found.get("errors") or ():
            settings.log("error", "a partition cannot be read", damage=damage)
        if not found.get("messages"):
            # A pop that was sent before a hand-back says nothing about that.
            self._backlog = self._backlog and waits
            return False
        # The response may have been delayed, but the broker granted the lease before its wait ended.
        lease = Lease(response, min(monotonic(), sent + POP_WAIT), lease_seconds)
        self._rate_limited = lease.rate_limited
        dispatcher.receive(lease, found["messages"])
        self.add_thread()
        return True
