"""What can go wrong. Every error of this package is an Error."""

from __future__ import annotations

from pulsemq._protocol.shared import Failure
from pulsemq._protocol.tables import CODES, Code

__all__ = [
    "BufferFull",
    "Closed",
    "Code",
    "DeliveryTimeout",
    "Disconnected",
    "Error",
    "PartitionError",
    "Refused",
    "Unreachable",
]


class Error(Exception):
    """The root of all errors here.

    code: one of Code when a broker has refused.
    retriable: the same call may succeed later.
    redirected: the refusal has named a new leader, which the next call goes to.
    """

    code: int | None = None
    retriable = False
    redirected = False

    def __reduce__(self) -> tuple[object, ...]:
        # Process pools pickle errors. By default __init__ would be called with the text alone.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[Error], args: tuple[object, ...]) -> Error:
    return kind.__new__(kind, *args)


class Refused(Error):
    """A broker's refusal. Compare code with those of Code; details has what came with it."""

    def __init__(self, details: Failure) -> None:
        name, self.retriable, text = CODES.get(details.code, (f"code {details.code}", False, ""))
        super().__init__(f"{name}: {details.text or text}")
        self.code = details.code
        self.details = details

    @classmethod
    def of(cls, code: int, text: str) -> Refused:
        return cls(Failure(code, text))

    @classmethod
    def check(cls, item: Failure) -> None:
        """Raise the error that an item of an answer has."""
        if item.code != Code.NONE:
            raise cls(item)


class Disconnected(Error):
    """The connection ended before the answer came: the request may have been carried out."""

    retriable = True


class Unreachable(Error):
    """No broker could be connected to; the cause says why."""

    retriable = True


class DeliveryTimeout(Error):
    """A record had no acknowledgement in time. The text says whether it may be stored."""

    retriable = True


class BufferFull(Error):
    """The producer has no room for the record, and was told not to wait."""

    retriable = True


class Closed(Error):
    """The client, producer or consumer has been closed."""


class PartitionError(Error):
    """Something is to be told about one partition that is read; the cause says what.

    stopped: the partition is read no more until seek is called. Else reading goes on at offset.
    """

    def __init__(
        self, topic: str, partition: int, offset: int, stopped: bool, cause: Exception
    ) -> None:
        fate = "it is read no more until it is sought" if stopped else f"it goes on at {offset}"
        super().__init__(f"topic {topic!r} partition {partition}: {cause}; {fate}")
        self.topic, self.partition, self.offset, self.stopped = topic, partition, offset, stopped
        self.code = cause.code if isinstance(cause, Error) else None
        self.__cause__ = cause
