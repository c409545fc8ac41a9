"""Takes the claims of one queue through the gates, and isolates the suspects among them."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from ._claim import Claim
from ._errors import QueenError
from ._gate import MAX_WAIT_FOR_HANDLERS, MAX_WAIT_FOR_SUSPECT, Entrants, Gate, Stopping
from ._json import encode
from ._process import process_gate

if TYPE_CHECKING:
    from ._dispatcher import Dispatcher

# A claim that has got no handler within this time is handed back, so that another worker can begin it.
_MAX_WAIT_FOR_HANDLER = 1.0
# A crash can leave thousands of suspects, and most crashes are no message's fault. After this much time on suspects
# without a crash, only those that have been delivered this often still run alone.
_ISOLATION_BUDGET = 30
_REPEATED_DELIVERY = 3
# A suspect that waits this long for another queue is logged.
_LONG_WAIT = 3


class Admission:
    """A claim passes its queue's gate, then that of the process, and only then takes a place of the worker."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher, self._gate, self._process = dispatcher, Gate(), process_gate.get()
        self._isolating = 0.0
        self._suspects: set[Claim] = set()  # those that are being isolated
        self._isolated_at = -math.inf
        self._turned_away: Entrants | None = None

    def admit(self, claim: Claim) -> None:
        if self._needs_isolation(claim):
            self._suspects.add(claim)
            self._dispatcher.spawn(partial(self._isolate, claim))
        else:
            self._enter(claim)

    def leave(self, claim: Claim) -> None:
        self._process.leave(claim)
        if claim.entrants:
            self._gate.leave(claim.entrants)
        if claim in self._suspects:
            self._isolated_at = monotonic()
            self._suspects.discard(claim)

    def needs_room(self, claim: Claim) -> bool:
        """Reports whether a suspect waits for a running claim to end."""
        return bool(claim.entrants and claim.entrants.awaited) or self._process.holds(claim)

    def is_closed(self) -> bool:
        """Reports whether the suspect still runs for which claims have been handed back."""
        waiting = self._turned_away
        return bool(waiting and not waiting.admitted and monotonic() < waiting.closed_at + MAX_WAIT_FOR_SUSPECT)

    def is_overdue(self, claim: Claim) -> bool:
        """A suspect may wait behind other suspects, because it would have to in any worker."""
        if not claim.suspect or claim in self._suspects:
            return monotonic() - claim.ready_at >= _MAX_WAIT_FOR_HANDLER
        return not self._suspects and monotonic() - max(claim.ready_at, self._isolated_at) >= _MAX_WAIT_FOR_HANDLER

    def _enter(self, claim: Claim) -> None:
        claim.entrants = self._gate.enter()
        if claim.entrants.admitted and self._process.enter(claim):
            self._dispatcher.place(claim, self._dispatcher.serve)
        else:
            self._dispatcher.spawn(partial(self._wait, claim, claim.entrants))

    def _wait(self, claim: Claim, entrants: Entrants) -> None:
        dispatcher = self._dispatcher

        def give_up() -> bool:
            return dispatcher.stopping() or (not claim.suspect and self.is_overdue(claim))

        if not self._gate.await_admission(entrants, claim.suspect, give_up):
            self._turned_away = entrants
            return dispatcher.hand_back(claim)
        if claim.suspect:
            self._wait_aside(claim, lambda: not self._process.holds(claim) or dispatcher.stopping())
        self._process.await_entry(claim, dispatcher.stopping)
        claim.ready_at = monotonic()
        dispatcher.place(claim, dispatcher.serve)

    def _needs_isolation(self, claim: Claim) -> bool:
        affordable = claim.delivery >= _REPEATED_DELIVERY or self._isolating < _ISOLATION_BUDGET
        return claim.suspect and affordable and not self._dispatcher.stopping()

    def _isolate(self, claim: Claim) -> None:
        """Waits until a suspect is alone in its queue. That queue goes on while another's suspect holds this one."""
        process = self._process

        def give_up() -> bool:
            return self._has_ended(claim) or not self._needs_isolation(claim)  # Earlier suspects may spend the budget.

        while not give_up():
            self._wait_aside(claim, lambda: not process.holds(claim) or give_up())
            if self._close_gate(claim, lambda: process.holds(claim) or give_up()) and process.enter(claim):
                return self._await_place(claim, shared=True)
            claim.end_isolation()
        if self._has_ended(claim):
            return self._dispatcher.hand_back(claim)
        claim.ready_at = monotonic()
        self._enter(claim)

    def _isolate_in_process(self, claim: Claim) -> None:
        """Nobody waits for the process with a closed queue, so the two gates cannot block each other."""
        process, ended = self._process, partial(self._has_ended, claim)
        take_turn = partial(process.take_turn, claim, monotonic() + MAX_WAIT_FOR_HANDLERS)
        process.leave(claim)
        if not take_turn():
            claim.end_isolation()
            self._wait_aside(claim, lambda: ended() or (self._gate.is_open() and take_turn()))
            if not self._close_gate(claim, ended):
                return self._dispatcher.hand_back(claim)
        process.close(claim, ended)
        self._await_place(claim, shared=False)

    def _wait_aside(self, claim: Claim, done: Callable[[], bool]) -> None:
        if done():
            return
        logged = False
        with self._dispatcher.set_aside():
            while not self._process.wait(done, monotonic() + _LONG_WAIT):
                if not logged and not self._process.has_turn(claim.settings) and self._gate.is_open():
                    logged, text = True, "a suspect waits for a message of another queue, beside which it must not run"
                    claim.settings.log("warning", text, partition=claim.messages[0]["partition"])

    def _close_gate(self, claim: Claim, give_up: Stopping) -> bool:
        waiting = self._gate.close(give_up)

        def end_isolation() -> None:
            self._process.open(claim)
            self._isolating += self._gate.open(waiting) if waiting else 0

        claim.end_isolation = end_isolation
        return waiting is not None

    def _await_place(self, claim: Claim, shared: bool) -> None:
        """The broker is told only when the suspect has a place, because from then on a crash counts against it."""
        dispatcher = self._dispatcher
        claim.ready_at = monotonic()
        dispatcher.place(claim, lambda _: dispatcher.spawn(partial(self._mark, claim, shared)))

    def _mark(self, claim: Claim, shared: bool) -> None:
        dispatcher = self._dispatcher
        if self._has_ended(claim) or not self._tell_broker(claim, shared):
            return dispatcher.serve(claim)
        dispatcher.vacate(claim)
        self._isolate_in_process(claim)

    def _tell_broker(self, claim: Claim, shared: bool) -> bool:
        """Returns whether the suspect must first be alone in the whole process."""
        body = encode(claim.address | ({"shared": True} if shared else {}))
        claim.isolated = True  # The response may be lost.
        try:
            response = self._dispatcher.contact.send("POST", "/api/v1/leases/isolate", body, expect="state").json
        except QueenError as error:
            text = "a suspect was not isolated, so a crash will not count against it"
            claim.settings.log("warning", text, partition=claim.messages[0]["partition"], error=str(error))
            return False
        claim.apply_state(response["state"])
        return shared and bool(response.get("mustRunAlone"))

    def _has_ended(self, claim: Claim) -> bool:
        return claim.lost or claim.paused or self._dispatcher.stopping()
