"""The size of a consumer's polls."""

import math
import sys

# A group's poll combines batches up to this many records, Kafka's default, until the application
# has shown that it can process more in time.
_COMBINED_MIN = 500

# An application that polls again within this many seconds gains nothing from combining more.
# Having more records alive at once only costs it CPU time.
_QUICK_POLL = 0.005


class PollLimit:
    """Limits the size of polls once a batch has outlasted the poll interval.

    Such a batch cannot be committed, so it would repeat forever at the same size.
    """

    def __init__(self, interval: float) -> None:
        self._interval, self._limit = interval, sys.maxsize
        self._count, self._returned_at = 0, 0.0
        # A poll that has this many records adds no further batch.
        self.combined: float = _COMBINED_MIN if interval < math.inf else math.inf

    def next(self, now: float) -> int:
        """Return the limit for a poll that starts now."""
        intervals = (now - self._returned_at) / self._interval
        if self._count and intervals > 1:
            self._limit = max(1, int(self._count / intervals / 4))
        elif intervals < 1 / 4:
            self._limit = max(self._limit, 2 * self._count)
        if self._count and now - self._returned_at < _QUICK_POLL:
            self.combined = _COMBINED_MIN
        elif self._count:
            fitting = self._count * self._interval / 4 / (now - self._returned_at)
            self.combined = max(_COMBINED_MIN, fitting)
        self._count = 0
        return self._limit

    def returned(self, count: int, now: float) -> None:
        self._count, self._returned_at = count, now
