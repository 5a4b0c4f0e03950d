"""The size of a consumer's polls: "The size of a poll" in docs/protocol/behaviour.md."""

import math
import sys

from pulsemq._tasks import log

# A group's poll with an explicit limit combines batches up to this many records, Kafka's default,
# until the application has shown that it can process more in time.
_COMBINED_MIN = 500

# An application that polls again within this many seconds gains nothing from combining more.
# Having more records alive at once only costs it CPU time.
_QUICK_POLL = 0.005

# The longest processing time that polls grow to. It leaves room in a shutdown of 25 seconds.
_POLL_SECONDS_MAX = 10


class PollLimit:
    """Sizes polls by the time that the application needed for earlier ones.

    A batch that outlasts the poll interval cannot be committed, so it would repeat forever at the
    same size. A batch that outlasts a rebalance or a shutdown is repeated by the next consumer.
    """

    def __init__(self, interval: float = math.inf, rebalance_timeout: float = math.inf) -> None:
        self._interval = interval
        self._budget = min(rebalance_timeout / 2, interval / 4)  # seconds for one poll's records
        if self._budget < math.inf:
            self._budget = min(self._budget, _POLL_SECONDS_MAX)
        self.most = sys.maxsize  # this limit can split a stored batch
        self._combined: float = _COMBINED_MIN if interval < math.inf else math.inf
        self._grown: float = 1 if self._budget < math.inf else math.inf
        self._scales = False
        self._previous = 0, 0.0  # the last poll's records and seconds
        self._count, self._returned_at = 0, 0.0
        # Whether the last read was a poll, and the small start has cut every poll short.
        self.starting_small = False
        self._had_full_poll = False

    def combined(self, *, explicit: bool) -> float:
        """Return the number of records at which a poll adds no further batch."""
        return self._combined if explicit else min(self._grown, self._combined)

    def returned(self, count: int, now: float, *, more_waiting: bool = False) -> None:
        """Note a poll's result. With more_waiting, it had no limit and left fetched records."""
        self._count, self._returned_at = count, now
        cut_short = more_waiting and 4 * self._previous[0] <= self._grown <= count < _COMBINED_MIN
        self._had_full_poll |= not cut_short
        self.starting_small = not self._had_full_poll

    def closed(self, group: str | None) -> None:
        """Warn a program that exits before its polls grow, because it may never catch up."""
        if self.starting_small:
            log.warning(
                "the consumer has closed with messages waiting, because polls without a limit "
                "start with one stored batch; if it polls only once or twice per run, set a "
                "limit, as in poll(most=500) (group %r)",
                group,
            )

    def polling(self, now: float) -> None:
        """Note that a poll starts, which ends the work on the previous one."""
        if self._count:
            self.processed(self._count, now - self._returned_at)
        self._count = 0

    def processed(self, count: int, seconds: float) -> None:
        """Adjust the limits after the application has worked on count records."""
        seconds = max(seconds, 1e-6)  # a coarse clock may not have advanced
        fitting = count * self._interval / 4 / seconds
        if seconds > self._interval:
            self.most = max(1, int(fitting))
        elif seconds < self._interval / 4:
            self.most = max(self.most, 2 * count)
        self._combined = _COMBINED_MIN if seconds < _QUICK_POLL else max(_COMBINED_MIN, fitting)
        if self._budget < math.inf:
            self._grow(count, seconds)

    def _grow(self, count: int, seconds: float) -> None:
        fits = int(count * self._budget / seconds)
        count_before, seconds_before = self._previous
        self._previous = count, seconds
        if count_before and count >= 1.25 * count_before:
            self._scales = seconds / seconds_before - 1 > (count / count_before - 1) / 4
            if self._scales and fits < count:
                self._grown = max(count_before, fits)
                return
        if not self._scales and 2 * seconds < self._interval:
            fits = max(fits, 2 * count)
        self._grown = max(self._grown, min(fits, 4 * count))
