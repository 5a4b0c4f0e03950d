"""What is sent and read."""

from __future__ import annotations

from typing import NamedTuple

Header = tuple[str, bytes | None]


class Record(NamedTuple):
    """A record as it was read. timestamp is in Unix milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[Header, ...] = ()


class Result(NamedTuple):
    """Where a record is stored, and how safely.

    offset: None when the broker knows that it has the record, and no longer where.
    durability: "sync" (on disk), "batch" (written) or "none" (in memory), as the topic demands.
    duplicate: an earlier attempt, or a record with its id, is stored at the offset.
    scheduled: it waits for its time, and has no partition and offset yet.
    """

    topic: str
    partition: int
    offset: int | None
    durability: str
    duplicate: bool = False
    scheduled: bool = False
