"""The keyword arguments of connect and of what a client makes. Times are in seconds."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime
from ssl import SSLContext
from typing import Literal, TypedDict

from pulsemq._codec import Compression
from pulsemq.errors import Error
from pulsemq.interceptor import Interceptor

Start = Literal["earliest", "latest"] | datetime
Reset = Literal["stop", "earliest", "latest"]
Mode = Literal["pull", "push"]
Token = str | Callable[[], str | Awaitable[str]]

# Is told of partitions by topic and number, and may be a coroutine function.
Callback = Callable[[list[tuple[str, int]]], Awaitable[None] | None]


class ConnectOptions(TypedDict, total=False):
    name: str
    """What brokers show to operators."""
    timeout: float
    """For how long connect tries; 10."""
    connect_timeout: float
    """Of one attempt, with TLS and login; 5."""
    request_timeout: float
    """Of one answer, after which the connection is ended; 30."""
    keepalive: float
    """Silence after which a broker is asked for a sign of life; 3."""
    metadata_age: float
    """After which it is asked whether topics have changed; 60."""
    tls: SSLContext | None
    """For mqs://: whom to trust, and a client certificate. The system's authorities by default."""
    credentials: tuple[str, str] | None
    """A user's name and secret, for SCRAM-SHA-256."""
    token: Token | None
    """A JSON Web Token, or a function that is asked for one at each new connection."""
    interceptors: Sequence[Interceptor]
    """They see every record that is sent or received."""


class ProducerOptions(TypedDict, total=False):
    compression: Compression
    """Of each batch; snappy, lz4 and zstd need the extra of that name."""
    linger: float
    """How long a record waits for others while its partition has a batch unanswered; 0.001."""
    batch_bytes: int
    """At which a batch is full; 256 KiB. A larger record goes alone."""
    batch_records: int
    """The same in records; 8192."""
    buffer_bytes: int
    """Of records without a result; 64 MiB."""
    when_full: Literal["wait", "refuse"]
    """What sending does when the buffer is full; it waits."""
    delivery_timeout: float
    """Until a record that was taken has its result; 30."""


class Attributes(TypedDict, total=False):
    """What the broker acts on of a record. A batch with any of them is not compressed."""

    id: str | None
    """Within dedup.window.ms only the first is stored. Without a key it chooses the partition."""
    deliver_at: datetime | None
    """Before which nobody gets it."""
    delay: float
    """The same, from its arrival at the broker."""
    expires_at: datetime | None
    """From which on nobody gets it."""
    ttl: float
    """The same, from when it is due, by this machine's clock."""
    priority: int
    """For queue groups, 0 to 3; higher goes first."""


class ConsumerOptions(TypedDict, total=False):
    start: Start
    """Where to begin, in a group when nothing is committed; "earliest". A time needs its zone."""
    reset: Reset
    """When the next offset is gone: "stop" the partition, or in a group go on at the "earliest"."""
    mode: Mode
    """Whether records are asked for ("pull") or pushed, which suits many quiet partitions."""
    skip_damaged: bool
    """Leave out records that a disk has damaged, and tell, instead of stopping."""
    fetch_bytes: int
    """Of one request; 1 MiB."""
    buffer_bytes: int
    """Of all that is read ahead, when pushed from each broker; 32 MiB."""


class MemberOptions(TypedDict, total=False):
    pattern: str
    """A regular expression; topics whose whole name matches are read, too."""
    instance: str
    """A name that outlives the process: started again within its session, it keeps its place."""
    session_timeout: float
    """After which a member that nobody hears of is removed; 30."""


class GroupOptions(ConsumerOptions, MemberOptions, total=False):
    rebalance_timeout: float
    """In which the application finishes what it has of partitions that go to others; 60."""
    poll_interval: float
    """After which a member leaves whose application asks for no record; 300."""
    commit_interval: float | None
    """Between commits of what was processed; 1. With None only commit commits."""
    on_assigned: Callback | None
    """Is told of new partitions before they are read; it may seek and pause."""
    on_revoked: Callback | None
    """Is told of partitions that are given up, before their last commit."""
    on_lost: Callback | None
    """Is told of partitions that others may have already."""


class QueueOptions(MemberOptions, total=False):
    start: Start
    """Where a new group begins; "earliest"."""
    concurrency: int
    """On how many messages the application works at a time; 1."""
    prefetch: int
    """How many each broker leases at a time; concurrency and those handled in 0.1 s by default."""
    ack_timeout: float
    """How long a lease lasts; the topic's by default."""
    handle_timeout: float
    """For how long the lease of a message at work is extended; 3600."""
    on_error: Callable[[Error], None]
    """Is told of outcomes that failed and that nobody could wait for; they are logged otherwise."""


def require_positive(**options: float) -> None:
    for name, value in options.items():
        if not value > 0:
            raise ValueError(f"{name} is {value}: it has to be above 0")


def require_one_of(name: str, value: object, *allowed: str) -> None:
    if value not in allowed:
        raise ValueError(f"{name} is {value!r}: it is one of {', '.join(allowed)}")


def require_start(start: Start) -> None:
    if not isinstance(start, datetime):
        require_one_of("start", start, "earliest", "latest")
    elif start.tzinfo is None:
        raise ValueError("start has no time zone")
