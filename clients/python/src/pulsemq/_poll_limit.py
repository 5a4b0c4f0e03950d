"""The size of a consumer's polls: "The size of a poll" in docs/protocol/behaviour.md."""

import math
import sys

# The limit of a group's first poll, when the processing time is still unknown.
_FIRST_POLL = 100

# An application that polls again within this many seconds gains nothing from combining
# batches beyond this many records. Having more of them alive at once only costs it CPU time.
_QUICK_POLL = 0.005
_QUICK_POLL_RECORDS = 500

# The longest processing time that polls grow to. It leaves room in a shutdown of 25 seconds.
_POLL_SECONDS_MAX = 10


class PollLimit:
    """Sizes polls by the time that the application needed for earlier ones.

    A batch that outlasts the poll interval cannot be committed, so it would repeat forever at the
    same size. A batch that outlasts a rebalance or a shutdown is repeated by the next consumer.
    """

    def __init__(self, interval: float = math.inf, rebalance_timeout: float = math.inf) -> None:
        self._interval = interval
        self._budget = min(rebalance_timeout / 2, _POLL_SECONDS_MAX)  # for one poll's records
        self._grown = _FIRST_POLL if interval < math.inf else sys.maxsize
        self._fitting = sys.maxsize  # the records that take a quarter of the poll interval
        self.enough = sys.maxsize  # a poll with this many records adds no further batch
        self._scales = False  # whether larger polls take longer
        self._previous = 0, 0.0  # the last poll's records and seconds
        self._count, self._returned_at = 0, 0.0

    def most(self, *, explicit: bool) -> int:
        """Return the limit of the next poll. An application's own limit doesn't start small."""
        return self._fitting if explicit else self._grown

    def returned(self, count: int, now: float) -> None:
        self._count, self._returned_at = count, now

    def polling(self, now: float) -> None:
        """Note that a poll starts, which ends the work on the previous one."""
        if self._count:
            self.processed(self._count, now - self._returned_at)
        self._count = 0

    def processed(self, count: int, seconds: float) -> None:
        """Adjust the limits after the application has worked on count records."""
        seconds = max(seconds, 1e-6)  # a coarse clock may not have advanced
        self.enough = _QUICK_POLL_RECORDS if seconds < _QUICK_POLL else sys.maxsize
        if self._interval < math.inf:
            self._fitting = max(1, int(count * self._interval / 4 / seconds))
            self._grown = max(1, min(self._grow(count, seconds), self._fitting))

    def _grow(self, count: int, seconds: float) -> int:
        fits = int(count * self._budget / seconds)
        count_before, seconds_before = self._previous
        self._previous = count, seconds
        if count_before and count >= 1.25 * count_before:
            self._scales = seconds / seconds_before - 1 > (count / count_before - 1) / 4
            if self._scales and fits < count:
                return max(count_before, fits)
        if not self._scales:
            fits = max(fits, 2 * count)
        return max(self._grown, min(fits, 4 * count))
