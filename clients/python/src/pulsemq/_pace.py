"""How many jobs a worker prefetches: "Prefetch" in docs/protocol/behaviour.md."""

import math

# How many seconds a prefetched job may wait here while another worker may be idle.
_WAIT = 0.1

# A worker near its broker finishes this many jobs first, so that a crash affects few others.
_WARM_UP_JOBS = 32

# The prefetch is at most this multiple of the recent jobs before the latest one.
_GROWTH = 8

# The longest that a turn waits for a broker that delivers slowly.
_TURN_DELAY_MAX = 1.0

_JOBS_MAX, _BYTES_MAX = 8192, 32 << 20


class Pace:
    """Measures round trips and job times. All times are monotonic seconds."""

    def __init__(self, concurrency: int) -> None:
        self._concurrency = concurrency
        self._fastest: dict[int, float] = {}  # each broker's shortest round trip
        self._round_trip = 0.0  # the longest of those
        self._finished, self._finished_at = 0, -math.inf
        self._recent, self._busy = 0.0, 0.0  # jobs, and the time that they took
        self._busy_until = -math.inf  # earlier time has already been counted
        self._job_bytes = 1.0  # a moving average
        self.progress_at = -math.inf  # when a job was last started or declined
        self._turns: list[int] = []  # the brokers whose jobs were declined
        self._turn, self._turn_ends = 0, -math.inf
        self._delays: dict[int, float] = {}  # how long each took to confirm its last decline

    def responded(self, node: int, sent: float, now: float) -> None:
        """Record a LEASE request. A late response shows that jobs are queuing for the link."""
        fastest = self._fastest.get(node, math.inf)
        if now - sent < fastest:
            self._fastest[node] = now - sent
            self._round_trip = max(self._fastest.values())
        elif self._finished and now - sent > fastest + _WAIT:
            self._add_busy(sent + fastest, now, 1)

    def finished(self, count: int, size: int, arrived: float, now: float) -> None:
        """Record jobs that were processed together."""
        # Both counts fade with time, and are gone after two horizons without a job.
        keep = 1 - (now - self._finished_at) / (2 * (self._round_trip + _WAIT))
        if keep < 0:
            keep = 0.0
        self._recent = self._recent * keep + count
        self._busy *= keep
        self._finished += count
        self._finished_at = now
        self._job_bytes += (size + count - count * self._job_bytes) / (count + 7)
        self._add_busy(arrived, now, self._concurrency)

    def waiting(self, arrived: float, now: float) -> None:
        """Record the oldest job that has not started. A stall ends the prefetch."""
        if now - max(arrived, self._finished_at) >= self._round_trip + _WAIT:
            self._recent = 0.0

    def hoarding(self, excess: int, arrived: float, now: float) -> bool:
        """Return whether to release the excess jobs, given when the oldest waiting job arrived."""
        return excess > self.prefetch() and now - arrived >= self._round_trip + _WAIT

    def should_decline(self, arrived: float, now: float) -> bool:
        """Return whether to decline the surplus, given when the oldest waiting job arrived."""
        return now - min(arrived, self.progress_at) >= self._round_trip + _WAIT

    def declined(self, node: int, now: float) -> None:
        self.progress_at = now
        if node not in self._turns:
            self._turns.append(node)

    def may_grant(self, node: int, now: float) -> bool:
        """Return whether a broker may have the free room. Those with declined jobs go first."""
        if self._turns and now >= self._turn_ends:
            self._turn = self._turns.pop(0)
            delay = max(self._round_trip, self._delays.get(self._turn, 0))
            self._turn_ends = now + delay + _WAIT / 4
        return now >= self._turn_ends or node == self._turn

    def confirmed(self, node: int, took: float) -> None:
        """Record how long a broker took to confirm a decline. A delivery takes about as long."""
        self._delays[node] = min(took, _TURN_DELAY_MAX)

    def prefetch(self) -> int:
        if self._finished <= _WARM_UP_JOBS and (self._finished - 1) * self._round_trip < _WAIT:
            return 0
        horizon = self._round_trip + _WAIT
        jobs = min(self._recent * horizon / max(self._busy, 1e-9), _GROWTH * (self._recent - 1))
        if jobs < min(self._concurrency, _JOBS_MAX):
            return 0
        return int(min(jobs, _JOBS_MAX, _BYTES_MAX / self._job_bytes))

    def _add_busy(self, since: float, now: float, shares: int) -> None:
        """Count one share of the time since a moment, but no moment twice."""
        # This runs for every job, and comparisons are several times faster than min and max.
        start = since if since > self._busy_until else self._busy_until
        end = start + (now - since) / shares
        if end > now:
            end = now
        self._busy_until = end if end > start else start
        self._busy += self._busy_until - start
        if self._busy > (horizon := self._round_trip + _WAIT):
            self._recent *= horizon / self._busy
            self._busy = horizon
