"""The messages of one partition under one lease, and the acks that follow from their handlers' results."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic

from ._errors import HandlerTimeoutError, LeaseLostError, describe
from ._gate import Entrants
from ._json import decode
from ._lease import NOT_COMMITTED, Lease
from ._message import Ack, Call, Message, Popped, ack_of, attempt_of
from ._outcome import GiveUp, RetryAfter, Unprocessable, outcome_of, unwrapped, validated
from ._settings import Settings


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
    end_isolation: Callable[[], None] | None = None
    late = False
    """It got its handler too late for a rate limit."""
    slice_began = 0.0
    completed = 0
    """The messages before this index need no handler any more."""
    _reported = 0  # An ack of the messages before this index has been sent while the claim went on.
    _committed = 0  # Handlers have completed the messages before this index themselves.
    _own_ack = False
    _singly = False  # A batch has failed, so its handler gets one message at a time.

    def __init__(self, settings: Settings, lease: Lease) -> None:
        self._settings, self.lease, self.queue = settings, lease, settings.queue
        self.messages: list[Popped] = []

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

    def text_of(self, popped: Popped) -> str:
        return self.lease.text_of(popped)

    def note_own_ack(self, popped: Popped, committed: bool) -> None:
        self._own_ack = True
        if call := self.call:
            call.own_ack = True
        if committed:
            self._committed = max(self._committed, [*map(id, self.messages)].index(id(popped)) + 1)

    def earlier_xid(self) -> str | None:
        offset, xid = self.lease.sql_acks.get(self.messages[0]["partitionId"], (0, None))
        return xid if self.completed and offset <= self.messages[self.completed - 1]["offset"] else None

    def note_sql_ack(self, popped: Popped, xid: str) -> bool:
        """The next ack finds out whether this one has committed: a handler's here, or the consumer's in `AckWriter`."""
        partition_id = popped["partitionId"]
        if xid:
            self.lease.sql_acks[partition_id] = popped["offset"], xid
            self.note_own_ack(popped, False)
        else:
            offset, _ = self.lease.sql_acks.pop(partition_id)
            self._settings.log("error", NOT_COMMITTED, partition_id=partition_id, offset=offset)
        return bool(xid)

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
        if self.end_isolation:
            self.end_isolation()
        call = self.call
        if not (call and call.own_ack):
            self._settings.log("warning", "a lease was lost", partition=self.messages[0]["partition"])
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

    def next_call(self, hand_back: bool) -> Call | None:
        """Returns the call for the next messages, or ends the claim."""
        first = self.completed
        if self._settings.batches and self.lease.rate_limited and self.messages[0].get("deliveryAttempt", 1) > 1:
            self._singly = True
        # A message that has failed before would probably fail its batch again.
        together = self._settings.batches and not self._singly and attempt_of(self.messages[first]) == 1
        # The call is set before the check, so that lose() cannot miss it.
        call = self.call = Call(first, len(self.messages) if together else first + 1)
        # The clock is read here, because the watch has not run yet after the process was suspended.
        if hand_back or self.lost or self.paused or call.began >= self.expires:
            self.call, self.acks = None, self._after_progress(ack_of(self.messages[first], "retry"))
        return self.call

    def deliver(self, call: Call) -> list[Message]:
        """Returns the messages of a call, which then ends before the first invalid payload."""
        messages: list[Message] = []
        validate = self._settings.validate
        for popped in self.messages[call.first : call.end]:
            # The call that failed may have changed the payloads.
            data = decode(self.text_of(popped)) if self._singly else popped["data"]
            try:
                messages.append(Message(validated(data, validate) if validate else data, popped, self, call))
            except Unprocessable:
                if messages:
                    break
                call.end = call.first + 1
                raise
        call.end = call.first + len(messages)
        return messages

    def settle(self, call: Call, error: BaseException | None, abandoned: bool) -> None:
        """Applies the result of a call, which may end the claim."""
        self.call = None
        self.completed = max(call.end if error is None else call.first, self._committed)
        if error is not None:
            self.acks = self._fail(call, unwrapped(error), abandoned)
        if self.acks is None and self.completed == len(self.messages):
            # The last ack would be enough, but the broker has a cheaper path for acks that name a whole batch.
            whole = not self._own_ack and not self._reported
            self.acks = [ack_of(popped, "completed") for popped in self.messages] if whole else self._after_progress()

    def _fail(self, call: Call, error: BaseException, abandoned: bool) -> list[Ack] | None:
        popped, count = self.messages[call.first], call.end - call.first
        where = {"partition": popped["partition"], "offset": popped["offset"], "attempt": attempt_of(popped)}
        timed_out = isinstance(call.reason, HandlerTimeoutError)
        if abandoned:
            self._settings.log("error", "a handler ignores its cancellation and is left running", **where)
            if not timed_out:
                # A hand-back would let another consumer begin at once, while the process may be about to exit.
                return self._after_progress()
        deliberate = isinstance(error, RetryAfter | GiveUp | Unprocessable)
        blamed = call.reason if call.reason and timed_out and not deliberate else error
        outcome = outcome_of(blamed, interrupted=call.reason is not None and not timed_out)
        divide = count > 1 and outcome["status"] != "retry"
        if outcome["status"] != "retry":
            text = "a batch failed, so its messages are handled one at a time" if divide else "a handler failed"
            text = "a handler failed after its ack had committed" if self.completed >= call.end else text
            self._settings.log(
                "warning", text, None if deliberate or timed_out else error, **where, error=describe(blamed)
            )
        if self.lease.rate_limited and self.completed < call.end - 1:
            # Only a new delivery counts against the limit. An error on the last message says that all were begun.
            first = ack_of(self.messages[self.completed], "retry") | ({} if divide else outcome)
            last = ack_of(self.messages[call.end - 1], "retry") | {"error": "its batch failed"}
            return self._after_progress(first, last)
        if divide or self.completed >= call.end:
            # What is handed back now would return as a batch, and fail again.
            self._singly, self.slice_began = self._singly or divide, monotonic()
            return None
        acks = [ack_of(self.messages[self.completed], "") | outcome]
        if outcome["status"] == "failed":
            acks[0]["delayMs"] = self._settings.backoff_ms(where["attempt"])
        if call.own_ack and self.completed < len(self.messages) - 1:
            # If the handler's ack did commit, the broker ignores the first, so a second releases the rest.
            acks.append(ack_of(self.messages[-1], "retry"))
        return self._after_progress(*acks)

    def _after_progress(self, *acks: Ack) -> list[Ack]:
        """Puts an ack before the others that keeps the completed messages from returning."""
        completed = self.completed
        return [ack_of(self.messages[completed - 1], "completed"), *acks] if completed > self._committed else [*acks]
