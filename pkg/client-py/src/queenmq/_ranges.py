"""The broker leases unordered messages in ranges, which a consumer handles like the batches of partitions.

Each range costs two row updates, so quick messages share one.
"""

from __future__ import annotations

import math
from time import monotonic

MAX_RANGE_TIME = 0.4
"""How long after its pop a range gives away the messages that have not begun."""
# How long ranges have one message after that, so that those messages meet no second slow one.
_SINGLE_RANGES = 1.0
# How long the handlers of a range should take together.
_TARGET = 0.04
# The weight that earlier ranges keep when another ends.
_MEMORY = 0.95
# How many ranges should share a failure, because the messages behind it are popped twice.
_RANGES_PER_FAILURE = 3


class RangeSizer:
    """Learns how many messages a range should have. The dispatcher's lock protects it."""

    seen = False
    """An unordered message has arrived."""
    _messages = _failures = _seconds = 0.0  # sums over the latest ranges
    _single_until = -math.inf

    def note(self, completed: int, failed: bool, seconds: float) -> None:
        """Records a range whose handlers have ended."""
        self._messages = self._messages * _MEMORY + completed
        self._failures = self._failures * _MEMORY + failed
        self._seconds = self._seconds * _MEMORY + min(seconds, MAX_RANGE_TIME)

    def start_over(self) -> None:
        """Forgets how quick the handlers were."""
        self._messages = self._failures = self._seconds = 0.0
        self._single_until = monotonic() + _SINGLE_RANGES

    def size(self, batch: int, batches: bool, limited: bool) -> int:
        if monotonic() < self._single_until:
            return 1
        if batches:
            return batch
        if limited:
            return 1
        # One more failure than was seen keeps a few quick messages from allowing a long range.
        size = self._messages * _TARGET / max(self._seconds, _TARGET * _RANGES_PER_FAILURE * (self._failures + 1))
        return max(min(int(size), batch), 1)
