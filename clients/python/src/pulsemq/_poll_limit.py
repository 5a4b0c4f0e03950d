"""The size of a group consumer's polls."""

import sys


class PollLimit:
    """Limits the size of polls once a batch has outlasted the poll interval.

    Such a batch cannot be committed, so it would repeat forever at the same size.
    """

    def __init__(self, interval: float) -> None:
        self._interval, self._limit = interval, sys.maxsize
        self._count, self._returned_at = 0, 0.0

    def next(self, now: float) -> int:
        """Return the limit for a poll that starts now."""
        intervals = (now - self._returned_at) / self._interval
        if self._count and intervals > 1:
            self._limit = max(1, int(self._count / intervals / 4))
        elif intervals < 1 / 4:
            self._limit = max(self._limit, 2 * self._count)
        self._count = 0
        return self._limit

    def returned(self, count: int, now: float) -> None:
        self._count, self._returned_at = count, now
