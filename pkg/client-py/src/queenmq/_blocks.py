"""What a consumer does about handlers that hold the GIL, during which it can neither renew nor acknowledge."""

from __future__ import annotations

import math
from time import monotonic

from ._settings import Settings

_MAX_TICK = 0.25
# The longest lease that a block brings about, and how long after the block it applies.
_MAX_RAISED = 3600
# After a block of at least this length, or of a tenth of the lease, handlers pause for a tenth of it, up to the limit.
_SHORT_BLOCK = 0.5
_MAX_PAUSE = 1.0


class Blocks:
    call_began_at = -math.inf
    """When any consumer of the process last began a handler."""

    def __init__(self, settings: Settings) -> None:
        self.tick = max(min(_MAX_TICK, settings.lease / 12, (settings.handler_timeout or math.inf) / 10), 0.005)
        """How often the watch looks at the clock."""
        self._least = self._raised = settings.lease
        self._raised_until = self._resume_at = -math.inf
        self._ticked_at = monotonic()

    def measure(self) -> float:
        """Returns how long the watch was blocked since its last call, or 0."""
        now = monotonic()
        blocked, self._ticked_at = self._blocked(now), now
        self._resume_at = max(self._resume_at, now + min(blocked / 10, _MAX_PAUSE))
        return blocked

    def _blocked(self, now: float) -> float:
        elapsed = now - self._ticked_at
        return elapsed if elapsed > self.tick + min(_SHORT_BLOCK, self._least / 10) else 0

    def pause(self, paused_at: float) -> float:
        """Returns how long a claim must wait before its next handler, given when it last did so.

        A request needs the GIL many times, and would get it only once between two handlers. If no handler has begun
        since the last pause, other code blocks the process, and a further pause would not help.
        """
        if Blocks.call_began_at <= paused_at:
            return 0
        now = monotonic()
        return max(self._resume_at - now, min(self._blocked(now) / 10, _MAX_PAUSE))

    @property
    def lease(self) -> int:
        """The seconds of a new lease. A job that holds the GIL for longer than its lease would otherwise never end."""
        return self._raised if monotonic() < self._raised_until else self._least

    def outlast(self, blocked: float) -> None:
        """A lease has two thirds left when it is renewed, so one of twice the block's length outlasts it."""
        if (seconds := min(math.ceil(2 * blocked), _MAX_RAISED)) > self._least:
            self._raised, self._raised_until = max(seconds, self.lease), monotonic() + _MAX_RAISED
