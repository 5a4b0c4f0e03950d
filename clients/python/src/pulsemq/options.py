"""Keyword arguments for connect, producers and consumers. Durations are in seconds."""

from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from ssl import SSLContext
from typing import Literal, TypedDict

from pulsemq._codec import Compression
from pulsemq._headers import Headers
from pulsemq.errors import Error
from pulsemq.interceptor import Interceptor

Start = Literal["earliest", "latest"] | datetime
Reset = Literal["stop", "earliest", "latest"]
Mode = Literal["pull", "push"]
Token = str | Callable[[], str | Awaitable[str]]

# Receives (topic, partition) pairs. It may be a coroutine function.
Callback = Callable[[list[tuple[str, int]]], Awaitable[None] | None]


class ConnectOptions(TypedDict, total=False):
    name: str
    """The client name that brokers show to operators."""
    timeout: float
    """How long connect keeps trying. Default: 10."""
    connect_timeout: float
    """The limit for one connection attempt, including TLS and authentication. Default: 5."""
    request_timeout: float
    """How long to wait for a response before closing the connection. The timeout restarts while a
    slow upload or download is making progress. Default: 30."""
    keepalive: float
    """How long a connection may be silent before the client pings the broker. Default: 3.
    A delivery or session timeout under 30 seconds shortens the default, down to 1, except on the
    connections that receive messages and jobs."""
    metadata_age: float
    """How long topic metadata is cached. Default: 60."""
    tls: SSLContext | None
    """The trusted CAs and client certificate for mqs://. Default: the system's CAs."""
    credentials: tuple[str, str] | None
    """A user name and password for SCRAM-SHA-256."""
    token: Token | None
    """A JSON Web Token, or a function that returns one for each new connection and renewal.

    The function should cache its token. If it later fails or returns a rejected token, consumers
    keep trying without an error. Give a blocking function a timeout: each call that hangs keeps a
    thread, and the client stops calling it at 256 threads.
    """
    allow_plaintext_token: bool
    """Whether the token may be sent over mq:// to a host other than loopback. Default: False."""
    interceptors: Sequence[Interceptor]
    """Hooks that observe every message sent or received."""


class ProducerOptions(TypedDict, total=False):
    compression: Compression
    """The codec for batches. snappy and lz4 require the extra of the same name."""
    linger: float
    """How long a batch may wait for more messages.

    A batch waits only while its own partition, or at least four others, have requests in flight.
    The default is 1 ms, and up to 25 ms while thousands of messages are pending on many partitions.
    Batches wait longer while the event loop is busy.
    """
    batch_bytes: int
    """The maximum batch size. A larger message is sent in its own batch. Default: 256 KiB."""
    batch_records: int
    """The maximum number of messages in a batch. Default: 8192."""
    buffer_bytes: int
    """The maximum total size of unacknowledged messages. Default: 64 MiB."""
    when_full: Literal["wait", "refuse"]
    """Whether a send waits or raises BufferFull when the buffer is full. Default: "wait"."""
    delivery_timeout: float
    """How long a buffered message may take to send, including retries. Default: 30."""


class Attributes(TypedDict, total=False):
    """Message attributes that the broker acts on. A batch that uses any is not compressed."""

    id: str | None
    """A deduplication ID. Repeats within the topic's dedup.window.ms are dropped.

    If there is no key, the ID selects the partition.
    """
    deliver_at: datetime | None
    """The time before which the message is not delivered."""
    delay: float | timedelta
    """How long to hold the message back after it reaches the broker."""
    expires_at: datetime | None
    """The time after which the message is no longer delivered."""
    ttl: float | timedelta
    """The time to live, counted from the delivery time by the producer's clock."""
    priority: int
    """The priority, from 0 to 3. Queue groups deliver higher priorities first."""


class SendOptions(Attributes, total=False):
    """The keyword arguments of a typed producer's send, and of a Message."""

    key: bytes | str | None
    """The message key. Messages with the same key go to the same partition."""
    headers: Headers
    """The message headers, as a mapping or as pairs. To resend a message's, remove mq-id first."""
    partition: int | None
    """The partition. Default: chosen by the key."""
    timestamp: int | None
    """The event time in Unix milliseconds. Default: now."""


class ConsumerOptions(TypedDict, total=False):
    start: Start
    """Where to start if there is no committed offset. Default: "earliest".

    A datetime must have a time zone.
    """
    reset: Reset
    """What to do when the offset is out of range. Default: "stop", or "earliest" in a group."""
    mode: Mode
    """How partitions are read. Default: "pull".

    "pull" fetches a backlog and then waits in a subscription, so that a busy partition cannot
    starve the others. "push" only subscribes, and all partitions share the subscription's credit.
    """
    skip_damaged: bool
    """Whether to report and skip messages that are corrupt on disk instead of stopping."""
    fetch_bytes: int
    """The maximum size of one fetch, and roughly of a partition's turn. Default: 1 MiB."""
    buffer_bytes: int
    """The limit for prefetched data, per broker in push mode. Default: 32 MiB.

    Messages that are already in transit may exceed it by half.
    """


class MemberOptions(TypedDict, total=False):
    pattern: str
    """A regular expression. Topics whose entire name matches are also consumed.

    That includes topics that are created later, but not a matching topic's dead-letter topic.
    """
    instance: str
    """A name for static membership.

    A process that rejoins with the same name within the session timeout keeps its partitions.
    """
    session_timeout: float
    """How long the broker waits for a heartbeat before it removes the member. Default: 30."""


class GroupOptions(ConsumerOptions, MemberOptions, total=False):
    concurrency: int
    """How many partitions handle and handle_batches process at a time. Default: 1."""
    rebalance_timeout: float
    """How long the application may take to finish work on revoked partitions. Default: 60."""
    poll_interval: float
    """How long the application may go without polling before it leaves the group. Default: 300.

    It also limits each call of a handler, and how long manual mode waits for an ack.
    """
    commit_interval: float | None
    """The interval between commits of the acked messages. Default: 1.

    None selects manual mode, which allows a read while earlier messages are unacked. Acks are then
    committed every second, but a handler's unacked messages only by commit. The consumer doesn't
    limit unacked messages, so bound your own backlog. A rebalance waits up to three quarters of
    rebalance_timeout for their acks, unless you pass on_revoked to write and ack there.
    """
    commit_start: bool
    """Whether a new group stores its start immediately, even in manual mode. Default: True.

    With False, manual mode stores nothing before the first ack or commit.
    """
    on_assigned: Callback | None
    """Called with newly assigned partitions before they are read. It may seek or pause them.

    If it raises an exception, the consumer leaves its group, and every read raises that exception.
    """
    on_revoked: Callback | None
    """Called with partitions that are being revoked, before their final commit."""
    on_lost: Callback | None
    """Called with lost partitions, which other consumers may already own."""


class QueueOptions(MemberOptions, total=False):
    start: Start
    """Where a new group starts. Default: "earliest"."""
    concurrency: int
    """How many jobs, or batches of jobs, the worker processes at a time. Default: 1."""
    prefetch: int
    """How many jobs each broker leases at a time. By default, it adapts to the worker.

    With batch calls, the default also covers the running batches and the next one.
    """
    ack_timeout: float
    """The lease duration. Default: the topic's queue.ack.timeout.ms."""
    handle_timeout: float
    """How long the worker keeps renewing the lease of a running job. Default: 3600."""
    on_error: Callable[[Error], None]
    """Called with background failures, such as that of a handler's ack. Default: log them."""


def require_positive(**options: float) -> None:
    for name, value in options.items():
        if not value > 0:
            raise ValueError(f"{name} is {value}; it must be greater than 0")


def require_one_of(name: str, value: object, *allowed: str) -> None:
    if value not in allowed:
        raise ValueError(f"{name} is {value!r}; it must be one of {', '.join(allowed)}")


def require_start(start: Start) -> None:
    if not isinstance(start, datetime):
        require_one_of("start", start, "earliest", "latest")
    elif start.tzinfo is None:
        raise ValueError("start must have a time zone")
