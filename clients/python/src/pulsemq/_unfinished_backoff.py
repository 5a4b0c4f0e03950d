"""The wait that keeps a loop from spinning if it catches Unfinished and reads again."""

from time import monotonic

from pulsemq._backoff import Backoff


class UnfinishedBackoff:
    """Delays the read after the second Unfinished in a row, until a message is finished."""

    __slots__ = ("_backoff", "_resume_at", "failing")

    def __init__(self) -> None:
        self._backoff = Backoff()
        self._resume_at: float | None = 0.0  # None until the read that has to wait starts
        self.failing = False  # no message was finished since the last Unfinished

    def failed(self) -> None:
        self._resume_at = None if self.failing else 0.0
        self.failing = True

    def reset(self) -> None:
        self._backoff.reset()
        self._resume_at, self.failing = 0.0, False

    def remaining(self) -> float:
        """Return how many seconds a read still has to wait."""
        if self._resume_at is None:
            self._resume_at = monotonic() + self._backoff.next()
        return max(self._resume_at - monotonic(), 0)
