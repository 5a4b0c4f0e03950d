"""Consumed messages and send results."""

from __future__ import annotations

from typing import NamedTuple

Header = tuple[str, bytes | None]


class Record(NamedTuple):
    """A consumed message. timestamp is in Unix milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[Header, ...] = ()


class Result(NamedTuple):
    """Describes where a message was stored. It is a tuple; use _asdict() to get a JSON object.

    Attributes:
        offset: The message's offset, or None if the broker no longer knows it.
        durability: "sync" (fsynced), "batch" (written) or "none" (in memory), as the topic sets.
        duplicate: Whether it was already stored by an earlier attempt or under the same ID.
        scheduled: Whether the message is delayed and has no partition or offset yet.
    """

    topic: str
    partition: int
    offset: int | None
    durability: str
    duplicate: bool = False
    scheduled: bool = False
