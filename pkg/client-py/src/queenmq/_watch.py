"""The thread of a consumer that keeps time: renewals, timeouts, checks of leases, and the steps of a stop."""

from __future__ import annotations

import math
from contextlib import suppress
from functools import partial
from queue import Empty
from time import monotonic

from . import _django as django
from ._claim import Claim
from ._dispatcher import Dispatcher
from ._errors import HandlerTimeoutError, QueenError, UnavailableError
from ._json import encode
from ._lease import Lease, lease_states
from ._message import Call
from ._ranges import MAX_RANGE_TIME
from ._settings import POP_WAIT

# How long a handler has to return after its cancellation, and a stop waits for a broker that does not respond.
_GRACE = 5.0
# Claims younger than half of it are not checked, so fast handlers cause no request.
_CHECK_INTERVAL = 1.0
# The broker's limit for one request.
_MAX_CHECKED_LEASES = 1000
# A blocked process is logged from this time on, or from a third of the lease.
_LONG_BLOCK = 5
# A stop that takes this long is logged, because it would look like a hang.
_LONG_STOP = 3
_LONG_ACKS = 0.5


class Watch:
    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher, self._settings = dispatcher, dispatcher.settings
        self._check_at = monotonic() + _CHECK_INTERVAL
        self._reported_stop = self._reported_acks = False
        self._writing_since = math.inf  # during a stop

    def run(self) -> None:
        """Returns when the consumer has stopped."""
        try:
            self._watch()
        except Exception as error:
            self._dispatcher.fail(error)
        finally:
            self._dispatcher.runner.close()

    def _watch(self) -> None:
        dispatcher = self._dispatcher
        dispatcher.blocks.measure()  # The consumer may have been made long before its start.
        dispatcher.poller.add_thread()
        while self._tick():
            with suppress(Empty):
                dispatcher.wake_watch.get(timeout=dispatcher.blocks.tick)
            if blocked := dispatcher.blocks.measure():
                self._note_block(blocked)

    def _note_block(self, blocked: float) -> None:
        dispatcher, blocks = self._dispatcher, self._dispatcher.blocks
        with dispatcher.changed:
            leases = list(dispatcher.open)
        for lease in leases:
            lease.blocked += blocked  # Handlers that have all begun hold the GIL one after the other.
        longest = max((lease.blocked for lease in leases), default=blocked)
        # A process that was suspended while it was idle needs no longer lease.
        if leases or dispatcher.claim_ended_at > monotonic() - blocked + blocks.tick:
            blocks.outlast(longest)
        if blocked > blocks.tick + min(_LONG_BLOCK, self._settings.lease / 3) or longest > self._settings.lease / 2:
            text = "the process was suspended or a call held the GIL, so no lease could be renewed"
            advice = "move such work to another process, or raise lease_seconds"
            self._settings.log(
                "warning", f"{text}; {advice}", seconds=round(longest, 1), next_lease_seconds=blocks.lease
            )

    def _tick(self) -> bool:
        dispatcher, now = self._dispatcher, monotonic()
        dispatcher.hand_back_overdue()
        with dispatcher.changed:
            leases = {lease: list(claims) for lease, claims in dispatcher.open.items()}
            popping = dispatcher.poller.threads > 0 and now < dispatcher.stop.began + POP_WAIT + _GRACE
            busy = bool(leases or dispatcher.writers or popping)
        for lease, claims in leases.items():
            if lease.renew_at <= now < lease.expires:
                lease.renew_at = math.inf
                dispatcher.spawn(partial(lease.renew, dispatcher.contact))
            if now >= lease.shorten_at:
                lease.shorten_at = math.inf
                dispatcher.spawn(partial(self._shorten, lease, claims))
            for claim in claims:
                if now >= lease.expires:
                    claim.lose()
                if call := claim.call:
                    self._limit(claim, call, now)
        if leases and now >= dispatcher.stop.began + _LONG_STOP and not self._reported_stop:
            self._reported_stop = True
            self._settings.log(
                "warning", "the stop waits for running handlers", handlers=sum(map(len, leases.values()))
            )
        self._writing_since = (
            min(self._writing_since, now) if dispatcher.stopping() and dispatcher.writers else math.inf
        )
        if now >= self._writing_since + _LONG_ACKS and not self._reported_acks:
            self._reported_acks = True
            text = "the stop waits for acks that no broker has taken yet, until their lease ends or the stop times out"
            self._settings.log("warning", text, lease_seconds=self._settings.lease)
        if now >= self._check_at:
            old = [claims for lease, claims in leases.items() if now - lease.received >= _CHECK_INTERVAL / 2]
            live = [claim for claims in old for claim in claims if not claim.lost]
            self._check_at = math.inf if live else now + _CHECK_INTERVAL
            if live:
                dispatcher.spawn(partial(self._check, live))
            if django.is_configured():
                dispatcher.spawn(django.close_idle)
        return not dispatcher.stopping() or (busy and now < dispatcher.stop.cancel_at + 2 * _GRACE)

    def _limit(self, claim: Claim, call: Call, now: float) -> None:
        dispatcher, timeout = self._dispatcher, self._settings.handler_timeout or math.inf
        if now >= call.began + timeout:
            call.cancel(HandlerTimeoutError(f"the handler timed out after {timeout:g} s"))
        elif now >= dispatcher.stop.cancel_at:
            call.cancel(QueenError("the consumer is stopping"))
        if now >= min(call.began + timeout + min(timeout, _GRACE), dispatcher.stop.cancel_at + _GRACE):
            if dispatcher.finish(claim, call, call.reason, abandoned=True):
                dispatcher.runner.serve(claim)
        elif now - call.began >= max(self._settings.lease, self._settings.handler_timeout or 0) * 2**call.warnings:
            call.warnings += 1
            popped, text = claim.messages[call.first], "a handler is still running and holds up its partition"
            where = {"partition": popped["partition"], "offset": popped["offset"], "seconds": round(now - call.began)}
            self._settings.log("warning", text + "; handler_timeout limits that", **where)

    def _shorten(self, lease: Lease, claims: list[Claim]) -> None:
        """If this does not succeed, a range hands back what it has dropped when it ends."""
        dispatcher = self._dispatcher
        if cut := {claim: last for claim in claims if claim.is_range and claim.acks is None and (last := claim.cut())}:
            with dispatcher.changed:
                dispatcher.ranges.start_over()
            leases = [{**claim.address, "offset": last["offset"]} for claim, last in cut.items()]
            with suppress(QueenError):
                for claim, state in zip(cut, lease_states(dispatcher.contact, "shorten", leases), strict=True):
                    claim.shortened = state != "locked"
        lease.shorten_at = monotonic() + MAX_RANGE_TIME

    def _check(self, claims: list[Claim]) -> None:
        dispatcher = self._dispatcher
        if progress := [ack for claim in claims for ack in claim.take_progress()]:
            dispatcher.spawn(partial(dispatcher.report, progress))
        for claim in claims:
            if claim.isolated and dispatcher.stopping():
                claim.isolated = False
                dispatcher.spawn(partial(self._report_stop, claim))
        try:
            for start in range(0, len(claims), _MAX_CHECKED_LEASES):
                some = claims[start : start + _MAX_CHECKED_LEASES]
                states = lease_states(dispatcher.contact, "check", [claim.address for claim in some])
                for claim, state in zip(some, states, strict=True):
                    claim.apply_state(state)
            dispatcher.unchecked = False
        except QueenError as error:
            # Pops report outages. Other errors come from a proxy that does not pass the route on.
            dispatcher.unchecked = not isinstance(error, UnavailableError) or error.status in (403, 404, 405)
        self._check_at = monotonic() + _CHECK_INTERVAL

    def _report_stop(self, claim: Claim) -> None:
        """A process that is killed because its stop takes too long has not crashed."""
        body = encode(claim.address | {"stopping": True})
        try:
            self._dispatcher.contact.send("POST", "/api/v1/leases/isolate", body, attempts=1, expect="state")
        except QueenError:
            claim.isolated = True  # The next check repeats it.
