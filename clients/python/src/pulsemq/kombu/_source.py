"""What a channel needs from either kind of queue."""

from collections.abc import Callable
from typing import Literal, NamedTuple, Protocol

from pulsemq.errors import Error
from pulsemq.record import Record

# The application requeues a message, which counts as an attempt. A channel that closes releases it.
Outcome = Literal["ack", "reject", "requeue", "release"]


class Taken(NamedTuple):
    """A message that has left its queue and awaits an outcome."""

    record: Record
    redelivered: bool
    settle: Callable[[Outcome, str], None]  # with the error, if it is known


class Demand(Protocol):
    """The consumer for which a source receives messages."""

    def room(self) -> int:
        """Return how many more messages the consumer would accept now."""

    def on_ready(self) -> None:
        """Called when the source may have messages to take."""

    def on_error(self, error: Error) -> None:
        """Called when the source has stopped receiving. It resumes after a temporary error."""


class Source(Protocol):
    """One consumer's subscription to a queue."""

    def take(self) -> Taken | None:
        """Return the next message if one has arrived."""

    def expecting(self) -> bool:
        """Ask for a message, and return whether to wait for it. on_ready ends the wait."""

    def stop(self) -> None:
        """Stop receiving. The messages that were taken can still be settled."""

    async def stopped(self) -> None:
        """Wait, after stop, until the broker has the outcome of every message that was taken."""
