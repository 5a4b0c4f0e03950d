"""The failed sends whose errors the application has not received, for flush and close."""

from pulsemq.errors import SendsFailed

# A program that never flushes keeps at most this many errors. Later failures are only counted.
_ERRORS_MAX = 256


class Unreported:
    """Counts failed messages until the application receives their errors, or until a report.

    A producer's count is also part of its client's, which outlives a producer that is garbage
    collected. A producer that has reported its count starts a new one.
    """

    __slots__ = ("_client", "_count", "_errors", "_latest", "_reported")

    def __init__(self, client: Unreported | None = None) -> None:
        self._client, self._count, self._reported = client, 0, False
        self._errors: dict[Exception, int] = {}  # the number of messages, oldest error first
        self._latest: Exception | None = None

    def __bool__(self) -> bool:
        return self._count > 0 and not self._ended()

    def _ended(self) -> bool:
        return self._reported or (self._client is not None and self._client._reported)

    def add(self, error: Exception, count: int) -> None:
        self._count, self._latest = self._count + count, error
        if error in self._errors or len(self._errors) < _ERRORS_MAX:
            self._errors[error] = self._errors.get(error, 0) + count
        if self._client is not None:
            self._client.add(error, count)

    def remove(self, error: Exception, count: int) -> None:
        if self._ended():
            return
        self._count -= count
        if self._errors.get(error, 0) > count:
            self._errors[error] -= count
        else:
            self._errors.pop(error, None)
        if not self._count:
            self._latest = None  # its traceback refers to the application's objects
        if self._client is not None:
            self._client.remove(error, count)

    def peek(self) -> SendsFailed | None:
        """Return the error that report would raise."""
        if self._latest is None or not self:
            return None
        return SendsFailed(self._count, next(iter(self._errors), self._latest))

    def report(self) -> None:
        """End this count, and raise SendsFailed unless it is 0."""
        failed = self.peek()
        if failed and self._client is not None:
            for error, count in self._errors.items():
                self._client.remove(error, count)
            self._client.remove(failed, self._count - sum(self._errors.values()))
        self._reported = True
        if failed:
            raise failed

    def successor(self) -> Unreported:
        return Unreported(self._client)


class FailedMessages:
    """The messages of one batch that failed with one error. Each stops counting only once."""

    __slots__ = ("_error", "_indexes", "_unreported")

    def __init__(self, indexes: range, error: Exception, unreported: Unreported) -> None:
        self._indexes, self._error, self._unreported = set(indexes), error, unreported
        unreported.add(error, len(indexes))

    def received(self, indexes: range) -> None:
        before = len(self._indexes)
        self._indexes.difference_update(indexes)
        if count := before - len(self._indexes):
            self._unreported.remove(self._error, count)


def raise_together(failures: list[SendsFailed]) -> None:
    """Raise one error for several clients. An exit handler doesn't print an exception group."""
    if failures:
        raise SendsFailed(sum(failed.count for failed in failures), failures[0].__cause__)
