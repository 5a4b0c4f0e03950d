"""Exceptions. Apart from invalid arguments, every failure raises a subclass of Error."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pulsemq._protocol.shared import Failure
from pulsemq._protocol.tables import CODES, TEMPORARY, Code
from pulsemq._reason import text_of

if TYPE_CHECKING:
    from pulsemq.record import Result

__all__ = [
    "BatchFailed",
    "BufferFull",
    "Closed",
    "Code",
    "DeliveryTimeout",
    "Disconnected",
    "Error",
    "OutcomeUnknown",
    "PartitionError",
    "Refused",
    "ReplyError",
    "SendsFailed",
    "TransactionAborted",
    "Undecodable",
    "Unfinished",
    "Unreachable",
]


class Error(Exception):
    """The base class of this package's exceptions.

    Attributes:
        code: The Code that the broker returned, or None if the error originated in the client.
        retriable: Whether the same call may succeed later.
        redirected: Whether the client knows of a new leader, which the next call will use.
        maybe_settled: Whether a job's outcome may have been stored although the code is
            LEASE_LOST, because it was resent after a connection loss or a leader change.
    """

    code: int | None = None
    retriable = False
    redirected = False
    maybe_settled = False
    _permanent = False  # the code is usually temporary, but waiting can't help this time

    @property
    def temporary(self) -> bool:
        """Whether the cause can end without a change to the application.

        This includes retriable errors, and others such as a missing permission. It excludes a
        fixed password or token that the broker has rejected for 30 seconds.
        """
        return self.retriable or (self.code in TEMPORARY and not self._permanent)

    def __reduce__(self) -> tuple[object, ...]:
        # Process pools pickle errors. By default __init__ would be called with the text alone.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[Error], args: tuple[object, ...]) -> Error:
    return kind.__new__(kind, *args)


class Refused(Error):
    """An error response from a broker. Compare code with the Code values; details has more."""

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
        """Raise the error in a response item, if there is one."""
        if item.code != Code.NONE:
            raise cls(item)


class Disconnected(Error):
    """The connection was lost before the response arrived. The request may have taken effect."""

    retriable = True


class Unreachable(Error):
    """The client could not connect to a broker. The message says why."""

    retriable = True


class DeliveryTimeout(Error):
    """A message was not acknowledged in time. The text says whether it may have been stored."""

    retriable = True


class BufferFull(Error):
    """The producer's buffer is full and when_full is "refuse"."""

    retriable = True


class BatchFailed(Error):
    """Some messages of a batch call failed. The first failure is the cause, and sets code.

    retriable is false, because repeating the whole call would duplicate the stored messages.

    Attributes:
        results: The Result or the error of each message, in the order of the messages.
    """

    def __init__(self, results: list[Result | Exception]) -> None:
        errors = [result for result in results if isinstance(result, Exception)]
        super().__init__(f"{len(errors)} of {len(results)} messages failed: {text_of(errors[0])}")
        self.results, self.__cause__ = results, errors[0]
        self.code = errors[0].code if isinstance(errors[0], Error) else None
        self._permanent = isinstance(errors[0], Error) and errors[0]._permanent


class SendsFailed(Error):
    """A flush or close found failed sends whose errors the application has not received.

    The first of those errors is the cause, and sets code.

    Attributes:
        count: The number of messages.
    """

    __cause__: Exception

    def __init__(self, count: int, first: Exception) -> None:
        messages = "1 message" if count == 1 else f"{count} messages"
        super().__init__(f"failed to send {messages}: {text_of(first)}")
        self.count, self.__cause__ = count, first
        self.code = first.code if isinstance(first, Error) else None
        self._permanent = isinstance(first, Error) and first._permanent


class Closed(Error):
    """The client, producer or consumer has been closed."""


class Unfinished(Error):
    """A message was not acked in time, and will be redelivered. The consumer stays usable.

    Attributes:
        topic: The message's topic.
        partition: Its partition.
        offset: Its offset.
    """

    def __init__(self, topic: str, partition: int, offset: int, when: str, advice: str) -> None:
        what = f"{topic}/{partition} offset {offset}"
        super().__init__(f"{what} was not acked {when}, and will be redelivered. {advice}")
        self.topic, self.partition, self.offset = topic, partition, offset


class ReplyError(Error):
    """The responder failed. The message is the text of its error."""


class Undecodable(Error):
    """A message could not be deserialized. The exception's cause is the serializer's error."""


class TransactionAborted(Error):
    """Nothing in the transaction took effect. The exception's cause says why, and sets code."""

    def __init__(self, cause: BaseException) -> None:
        super().__init__(f"the transaction was aborted: {text_of(cause)}")
        if isinstance(cause, Error):
            self.code, self.retriable = cause.code, cause.retriable
            self._permanent = cause._permanent
        self.__cause__ = cause


class OutcomeUnknown(Error):
    """The transaction may or may not have committed. It is still atomic."""


class PartitionError(Error):
    """A problem with one partition. The exception's cause describes it.

    If stopped is false, reading continues at offset. A stopped partition resumes by itself if
    temporary is true, and otherwise when you call seek. An error that a seek can't fix also ends a
    group member or worker.
    """

    def __init__(
        self,
        topic: str,
        partition: int,
        offset: int,
        stopped: bool,
        cause: Exception,
        *,
        needs_seek: bool = True,
    ) -> None:
        if not stopped:
            fate = f"continuing at offset {offset}"
        elif isinstance(cause, Error) and cause.temporary:
            fate = "stopped until a retry succeeds"
        else:
            fate = "stopped until you call seek" if needs_seek else "stopped"
        super().__init__(f"topic {topic!r} partition {partition}: {cause}; {fate}")
        self.topic, self.partition, self.offset, self.stopped = topic, partition, offset, stopped
        self.code = cause.code if isinstance(cause, Error) else None
        self._permanent = isinstance(cause, Error) and cause._permanent
        self.__cause__ = cause
