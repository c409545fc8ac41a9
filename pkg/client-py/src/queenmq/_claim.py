"""The messages of one partition or range under one lease, and the acks that follow from their handlers' results."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from time import monotonic

from . import _check as check
from . import _telemetry as telemetry
from ._errors import HandlerTimeoutError, LeaseLostError, QueenError, describe
from ._gate import Entrants
from ._json import decode
from ._lease import AckWriter, Lease
from ._message import Ack, Call, Message, Popped, ack_of, attempt_of
from ._outcome import RetryAfter, Unprocessable, is_deliberate, outcome_of, unwrapped
from ._ranges import RangeSizer
from ._settings import Settings

_NOT_COMMITTED = "the handler's own ack has not committed: its transaction was rolled back or is still open"
_UNKNOWN = "the broker did not say whether the handler's own ack has committed"
_ABANDONED = "the worker stopped while the handler was still running"
_PASSED = "a handler failed, so messages that may have been passed without their own ack are reported as failed"
# After a crash, each of so many messages of a claim is acknowledged by itself, and then ever fewer.
_SINGLE_ACKS = 16


class Claim:
    """Only the thread or task that serves a claim changes its progress. The watch sets single attributes."""

    lost = paused = False
    call: Call | None = None
    """The running call."""
    acks: list[Ack] | None = None
    """Set when the claim has ended."""
    successor: Claim | None = None
    """A later claim of the partition, which must not overtake this one's handler."""
    entrants: Entrants | None = None
    late = False
    """It has got no handler in time."""
    placed = False
    """It has one of its worker's places."""
    after_crash = False
    """An earlier delivery may have ended with a crash or a blocked process, which may happen again."""
    ack_waits = 0
    written: Callable[[], None] | None = None
    """Lets the handlers begin that wait for its acks."""
    began = slice_began = paused_at = 0.0
    isolated = False
    """An expiry of its lease would count towards `max_deliveries`."""
    completed = 0
    """The messages before this index need no handler any more."""
    acked_in_sql = False
    shortened = False
    """The broker has taken back the messages that `cut` has dropped."""
    _reported = 0  # An ack of the messages before this index has been sent while the claim went on.
    _committed = 0  # Handlers have completed the messages before this index themselves.
    _failed_end, _failure = 0, ""  # The end and the error of the failed call that reaches furthest.
    _in_calls = 0.0  # The seconds of its calls, without the waits for a thread or the event loop between them.
    _own_ack = False
    _singly = False  # A batch has failed, so its handler gets one message at a time.

    def __init__(self, settings: Settings, writer: AckWriter, lease: Lease, messages: list[Popped]) -> None:
        self.settings, self._writer, self.lease, self.queue = settings, writer, lease, settings.queue
        self.messages, self.ready_at = messages, lease.received
        self.delivery: int = messages[0].get("deliveryAttempt", 1)
        self.end_isolation: Callable[[], None] = lambda: None
        self.suspect = bool(messages[0].get("suspect"))
        self.is_range = not messages[0].get("ordered", True)
        # An unordered message returns alone after a failure, so its attempts explain the deliveries without a crash.
        self.repeated = self.suspect or self.delivery > (attempt_of(messages[0]) if self.is_range else 1)
        self.key: tuple[str, int] = messages[0]["partitionId"], messages[0]["offset"] if self.is_range else 0
        """A later claim with this key shows that the lease has ended. The broker uses the id of a range again as soon
        as a handler's own ack has finished it."""
        self._cutting = threading.Lock()  # protects the next two
        self._begun, self._kept = 0, len(messages)  # the end of the latest call, and of the messages that may begin
        # The offsets that a committed ack of a handler has named, and the messages of its latest SQL transaction.
        self._named: set[int] = set()
        self._in_sql: list[Popped] = []

    @property
    def expires(self) -> float:
        return self.lease.expires

    @property
    def address(self) -> dict[str, str]:
        """Names the claim to the broker."""
        return {name: self.messages[0][name] for name in ("leaseId", "partitionId", "consumerGroup")}

    @property
    def too_late(self) -> bool:
        """After a failed batch the claim goes on all the same, because what it hands back would fail again."""
        return not self._singly and self.lease.too_late

    @property
    def is_under_way(self) -> bool:
        """It has completed some messages, and has further ones that may begin."""
        return 0 < self.completed < self._kept

    def text_of(self, popped: Popped) -> str:
        return self.lease.text_of(popped)

    def note_own_ack(self, popped: Popped, committed: bool) -> None:
        self._in_sql = []
        if committed:
            self._named.add(popped["offset"])
        self._record(popped, committed)

    def note_sql_ack(self, popped: Popped, earlier: Popped | None) -> None:
        before = self._in_sql
        self._in_sql = [*before, popped] if before and before[-1] is earlier else [popped]
        self.acked_in_sql = True
        self._record(popped, False)

    def _record(self, popped: Popped, committed: bool) -> None:
        self._own_ack = True
        if call := self.call:
            call.own_ack = True
        if committed:
            self._committed = max(self._committed, self._end_of(popped))

    def _end_of(self, popped: Popped) -> int:
        return [*map(id, self.messages)].index(id(popped)) + 1

    def expect_ack(self, popped: Popped) -> Popped | None:
        call, end = self.call, self._end_of(popped)
        if not call or end <= call.first:
            return None
        tried, call.tried, call.expected = call.tried, end, max(call.expected, end)
        return self.messages[tried - 1] if self._committed < tried < end else None

    def require_committed(self, popped: Popped) -> None:
        try:
            passed = self._writer.has_passed(popped)
        except Exception as error:
            raise RetryAfter(0, _UNKNOWN) from error
        if not passed:
            raise QueenError(_NOT_COMMITTED, code="not_committed")
        # That proves the commit of its own ack only if no other ack has followed that.
        if (in_sql := self._in_sql) and in_sql[-1] is popped:
            self._named.update(each["offset"] for each in in_sql)
            self._in_sql = []
        self._record(popped, True)

    def awaits_commit(self, call: Call) -> bool:
        return call.expected > self._committed and self.call is call

    def confirm(self, call: Call) -> None:
        """Finds out whether the handler's own acks have committed."""
        try:
            if self.awaits_commit(call):
                self.require_committed(self.messages[call.expected - 1])
        except Exception as failure:
            call.unconfirmed = failure
            # The last SQL ack may have committed although a later one was refused.
            if (in_sql := self._in_sql) and self._committed < self._end_of(in_sql[-1]) < call.expected:
                with suppress(Exception):
                    self.require_committed(in_sql[-1])

    def apply_state(self, state: str) -> None:
        """Applies what the broker says about the lease. A pause lets the running handler finish."""
        self.paused = state == "paused"
        if state == "ended":
            self.lose()

    def lose(self) -> None:
        """Ends a claim whose lease has ended. A handler's own ack may be the cause, so that handler goes on."""
        if self.lost or self.acks is not None:
            return
        self.lost = True
        self.end_isolation()
        call = self.call
        if not (call and call.own_ack):
            self.settings.log("warning", "a lease was lost", partition=self.messages[0]["partition"])
            if call:
                call.cancel(LeaseLostError("the lease has ended"))

    def take_progress(self) -> list[Ack]:
        """Returns an ack for what has been completed since the last one, which limits the work that a crash repeats.

        A handler that acknowledges by itself may hold the cursor in its transaction, so its claim has none.
        """
        if self._own_ack or self.completed == self._reported:
            return []
        self._reported = self.completed
        return self._after_progress()

    def cut(self) -> Popped | None:
        """Drops the messages behind the running one. It returns the last that is kept, if the broker must be told."""
        with self._cutting:
            if self._begun or not self.settings.batches:
                self._kept = max(self._begun, 1)
            done = self.shortened or self.lost or self._kept == len(self.messages)
            return None if done else self.messages[self._kept - 1]

    def note_in(self, ranges: RangeSizer) -> None:
        """Lets the sizes of ranges follow this one, which has ended."""
        if not self.is_range or self.settings.batches:
            return
        if self._own_ack:
            ranges.start_over()  # A handler's transaction locks the range, which then cannot be shortened.
        elif self.completed or self._failed_end:
            ranges.note(self.completed, self._failed_end > 0, self._in_calls)

    def is_checkpoint(self) -> bool:
        """Reports whether the progress after a crash is worth a request. Any rule that includes 1 ends a crash loop."""
        return self.completed <= _SINGLE_ACKS or self.completed.bit_count() == 1

    def next_call(self, hand_back: bool) -> Call | None:
        """Returns the call for the next messages, or ends the claim."""
        first = self.completed
        if self.settings.batches and self.lease.rate_limited and self.delivery > 1:
            self._singly = True
        # A message that has failed before would probably fail its batch again.
        together = self.settings.batches and not self._singly and attempt_of(self.messages[first]) == 1
        with self._cutting:
            end = self._begun = self._kept if together else min(first + 1, self._kept)
        if end <= first:
            self.acks = self._after_progress() if self.shortened else self._end_with({})
            return None
        # The call is set before the check, so that lose() cannot miss it.
        call = self.call = Call(first, end)
        # The clock is read here, because the watch has not run yet after the process was suspended.
        if hand_back or self.lost or self.paused or call.began >= self.expires:
            self.call, self.acks = None, self._end_with({})
        return self.call

    def deliver(self, call: Call) -> list[Message]:
        """Returns the messages of a call, which then ends before the first invalid payload."""
        messages: list[Message] = []
        read = self.settings.read
        for popped in self.messages[call.first : call.end]:
            # The call that failed may have changed the payloads.
            data = decode(self.text_of(popped)) if self._singly else popped["data"]
            try:
                messages.append(Message(read(data) if read else data, popped, self, call))
            except Unprocessable:
                if messages:
                    break
                call.end = call.first + 1
                raise
        call.end = call.first + len(messages)
        return messages

    def settle(self, call: Call, error: BaseException | None, abandoned: bool, stopping: bool) -> list[Ack]:
        """Applies the result of a call, which may end the claim. It returns failures that are to be sent at once."""
        self.call = None
        if error is None and call.watched:
            error = call.reason
        succeeded = error is None
        error = call.unconfirmed if succeeded else error
        delivered, status = 0 if self._singly else call.end - call.first, "completed"
        self.completed = max(call.end if error is None else call.first, self._committed)
        # If the ack of a later message has committed, a failure of the first would make a dead letter.
        if succeeded and isinstance(error, RetryAfter) and call.expected - 1 > call.first:
            self.settings.log("warning", f"a batch waits for its lease to end, because {_UNKNOWN}")
            self.acks, status = self._after_progress(), "retry"
        elif error is not None:
            error = unwrapped(error)
            timed_out = isinstance(call.reason, HandlerTimeoutError)
            blamed = call.reason if call.reason and timed_out and not is_deliberate(error) else error
            # What a handler uses may have been closed by the same stop, so its error says nothing about the message.
            outcome = outcome_of(blamed, interrupted=(stopping or call.reason is not None) and not timed_out)
            self.acks, status, error = self._fail(call, blamed, outcome, abandoned), outcome["status"], blamed
        seconds = monotonic() - call.began
        self._in_calls += seconds
        telemetry.record_call(self.settings, delivered, seconds, status, error)
        if self.acks is None and self.completed == len(self.messages):
            # The last ack would be enough, but the broker has a cheaper path for acks that name a whole batch.
            whole = not self._own_ack and not self._reported
            self.acks = [ack_of(popped, "completed") for popped in self.messages] if whole else self._after_progress()
        return self._passed(call.end if succeeded else call.first)

    def _passed(self, first: int) -> list[Ack]:
        """Returns failures for the messages from `first` on that handlers' acks have passed without naming them.

        They cannot come again, so the broker makes them dead letters.
        """
        passed = [popped for popped in self.messages[first : self.completed] if popped["offset"] not in self._named]
        if passed:
            where = {"partition": passed[0]["partition"], "messages": len(passed)}
            self.settings.log("warning", _PASSED, **where, error=self._failure)
        return [ack_of(popped, "failed") | {"error": self._failure} for popped in passed]

    def _fail(self, call: Call, error: BaseException, outcome: Ack, abandoned: bool) -> list[Ack] | None:
        popped, count = self.messages[call.first], call.end - call.first
        where = {"partition": popped["partition"], "offset": popped["offset"], "attempt": attempt_of(popped)}
        timed_out = isinstance(call.reason, HandlerTimeoutError)
        deliberate = is_deliberate(error)
        if call.end >= self._failed_end:
            self._failed_end, self._failure = call.end, outcome["error"]
        if abandoned:
            text = "a handler ignores its cancellation and is left running"
            holds = "; if its ack_tx transaction is open, that holds the partition" if self._in_sql else ""
            self.settings.log("error", text + holds, **where)
            if not timed_out:
                return self._abandon(call)
        divide = count > 1 and outcome["status"] != "retry"
        if outcome["status"] != "retry":
            text = "a batch failed, so its messages are handled one at a time" if divide else "a handler failed"
            text = "a handler failed after the group had passed its messages" if self.completed >= call.end else text
            self.settings.log(
                "warning", text, None if deliberate or timed_out else error, **where, error=describe(error)
            )
        if self.lease.rate_limited and self.completed < call.end - 1:
            return self._end_with({} if divide else outcome)  # Only a new delivery counts against the limit.
        if divide or self.completed >= call.end:
            # What is handed back now would return as a batch, and fail again.
            self._singly, self.slice_began = self._singly or divide, monotonic()
            return None
        if outcome["status"] == "failed":
            outcome["delayMs"] = self.settings.backoff_ms(where["attempt"])
        acks = self._end_with(outcome)
        if call.own_ack and self._failed_end < len(self.messages):
            # If the handler's ack did commit, the broker ignores these, so a further one releases the rest.
            acks.append(ack_of(self.messages[-1], "retry"))
        return acks

    def _abandon(self, call: Call) -> list[Ack]:
        """Ends the claim at a stop. An expiry would count as a crash, and the delay lets the process exit first."""
        if call.expected - 1 > self.completed:
            return self._end_with({})  # An ack that is not confirmed could pass messages that have not been handled.
        if self.completed == len(self.messages):
            return self._after_progress()
        left = min(max(self.expires - monotonic(), 0), check.MAX_DELAY)
        outcome = {"error": _ABANDONED, "delayMs": check.delay_ms("the delay", left)}
        acks = self._end_with(outcome)
        if call.own_ack and max(self._failed_end, self.completed + 1) < len(self.messages):
            # If the handler's ack did commit, the broker ignores these, so a further one delays the rest.
            acks.append(ack_of(self.messages[-1], "retry") | outcome)
        return acks

    def _end_with(self, outcome: Ack) -> list[Ack]:
        """Returns the acks that end the claim with the outcome of its next message, by default a hand-back.

        They name the rest of a batch that has failed, because an ack of its handler may still pass those, and the
        broker keeps only what is reported. Their errors also tell a rate limit that they were begun.
        """
        rest = self.messages[self.completed + 1 : self._failed_end]
        return self._after_progress(
            ack_of(self.messages[self.completed], "retry") | outcome,
            *(ack_of(popped, "retry") | {"error": "its batch failed"} for popped in rest),
        )

    def _after_progress(self, *acks: Ack) -> list[Ack]:
        """Puts an ack before the others that keeps the completed messages from returning."""
        completed = self.completed
        return [ack_of(self.messages[completed - 1], "completed"), *acks] if completed > self._committed else [*acks]
