"""Sending messages and acking jobs or records atomically."""

import asyncio
import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import wraps
from time import time_ns
from typing import Self, Unpack, overload

from pulsemq import _attributes, _headers
from pulsemq._arguments import to_bytes, to_int
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster
from pulsemq._headers import Headers
from pulsemq._outcome import Outcome
from pulsemq._partitioner import partition_for
from pulsemq._sender import Batch
from pulsemq._tasks import log, shared, spawn
from pulsemq._transaction_names import Name, Names
from pulsemq._transaction_offsets import StagedOffset, rewind_unprocessed, stage
from pulsemq._transaction_writes import (
    BATCH_BYTES_MAX,
    BATCH_RECORDS_MAX,
    Destination,
    hold,
    hold_requests,
)
from pulsemq.errors import Closed, Code, Error, OutcomeUnknown, Refused, TransactionAborted
from pulsemq.group import GroupConsumer
from pulsemq.options import Attributes
from pulsemq.queue_message import QueueMessage
from pulsemq.record import Header, Record, Result

_BUFFER_BYTES_MAX = 4 << 20
_TIMEOUT_MS_MAX = 2**32 - 1

# These mean that the broker has ended the transaction, for example because a connection closed.
RETIRED = {
    Code.INVALID_PRODUCER_EPOCH,
    Code.OUT_OF_ORDER_SEQUENCE,
    Code.UNKNOWN_TRANSACTION,
    Code.TRANSACTION_ABORTED,
}


class Transaction:
    """Messages and acks that take effect together. Use it as `async with client.transaction()`.

    The transaction commits when the block ends, and aborts if the block raises an exception. A
    failed send or ack also aborts it, even if you catch the error. So does a send that you forget
    to await, and a nack, reject, release or snooze of a job that it has acked. It times out after
    10 seconds by default, and doesn't cover work outside PulseMQ.

    In a consumer group, it may span several reads, and aborts if it would commit past an unacked
    message. Run one transaction at a time for each partition. After an abort, discard the messages
    that you still have, because the next read returns them again.

    Raises:
        TransactionAborted: Nothing took effect. The exception's cause says why.
        OutcomeUnknown: The transaction may have committed. The same is true if the task is
            canceled during the commit, which raises CancelledError as usual.
    """

    def __init__(self, cluster: Cluster, names: Names, timeout: float | None) -> None:
        self._timeout_ms = 0 if timeout is None else _attributes.span("timeout", timeout)
        if timeout is not None and not 0 < self._timeout_ms <= _TIMEOUT_MS_MAX:
            raise ValueError(
                f"timeout is {timeout}; it must be greater than 0 and at most the broker's "
                "transactions.timeout-max"
            )
        self._cluster, self._names = cluster, names
        self._name: Name | None = None  # taken just before the first write
        self._lock = asyncio.Lock()  # held by a send, or by the end of the transaction
        self._entered = self._open = False
        self._error: BaseException | None = None  # the first failure
        self._unknown = False  # it failed, but may have committed
        self._destinations: dict[tuple[str, int], Destination] = {}
        self._sticky: dict[str, int] = {}  # by topic, the partition for messages without a key
        self._buffered = 0  # bytes
        self._flushed = False  # some batches are written and no longer in memory
        self._unstarted = 0  # calls to send whose coroutine has not started
        self.send = self._counted(self.send)  # type: ignore[method-assign]
        self._jobs: list[QueueMessage] = []
        self._offsets: set[StagedOffset] = set()
        self._consumers: set[GroupConsumer] = set()  # passed to ack, even if that failed

    def _counted[**P, T](self, send: Callable[P, T]) -> Callable[P, T]:
        """Count the calls to send. A coroutine that is never awaited cannot count itself."""

        @wraps(send)
        def call(*arguments: P.args, **keywords: P.kwargs) -> T:
            coroutine = send(*arguments, **keywords)
            self._unstarted += 1
            return coroutine

        return call

    async def __aenter__(self) -> Self:
        if self._entered:
            raise Closed("a transaction can be used only once; call client.transaction() again")
        self._entered = self._open = True
        return self

    async def __aexit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        self._open = False
        own = raised is not None and not (raised is self._error and isinstance(raised, Error))
        self._fail(raised)
        if self._unstarted > 0:  # a commit would ack the input without its result
            self._fail(RuntimeError("tx.send was not awaited; await it inside the with block"))
        try:
            if self._error is None:
                async with self._lock:
                    if self._error is None:  # a send on another task may have failed meanwhile
                        await self._commit()
        except BaseException as e:
            self._error = e
            self._unknown = bool(self._name and self._name.in_doubt)
            if not isinstance(e, Exception):
                e.add_note(str(self._failure(e)))
                raise
        finally:
            if self._error is not None:
                await asyncio.shield(spawn(self._give_up(self._failure(self._error))))
            else:
                self._report(None)
        if self._error is not None and not own:
            raise self._failure(self._error) from self._error

    @contextmanager
    def _call(self) -> Iterator[None]:
        """Run one of the application's calls. If it fails, so does the transaction."""
        if not self._open:
            if self._entered:  # a background task or thread may swallow the exception
                log.warning("a send or ack came after its transaction ended, and is not part of it")
            raise Closed("the transaction is not open; use it only inside its with block")
        try:
            yield
        except BaseException as e:
            self._fail(e)
            raise

    def _fail(self, error: BaseException | None) -> None:
        """Keep the first failure. An exception can be falsy, so it is always compared with None."""
        if self._error is None:
            self._error = error

    @overload
    def ack(self, item: QueueMessage, /) -> None: ...

    @overload
    def ack(self, item: Record, consumer: GroupConsumer, /) -> None: ...

    def ack(self, item: QueueMessage | Record, consumer: GroupConsumer | None = None, /) -> None:
        """Ack a job, or a record and the consumer that delivered it, if the transaction commits.

        Call this first, because an abort affects only the jobs and consumers passed to ack.

        After an abort, a job is unsettled again. A loop or handler then nacks it, unless you settle
        it or pass it to another transaction. If you nack, reject, release or snooze the job inside
        the block, that takes effect and aborts the transaction.

        For a record, the transaction commits the offset after it. It aborts with the cause
        Unfinished if an earlier message of that partition is unacked. After an abort, the next read
        returns the unacked messages again.
        """
        self._ack(item, consumer)

    def _ack(self, item: object, consumer: object) -> None:
        # Even a transaction that has failed takes the item, so that the abort redelivers it.
        with self._call():
            if isinstance(item, QueueMessage) and consumer is None:
                self._require_own(item._source._queue._cluster)
                self._reserve(item)
            elif isinstance(item, Record) and isinstance(consumer, GroupConsumer):
                self._require_own(consumer._cluster)
                self._consumers.add(consumer)
                stage(self._offsets, consumer, item)
            else:
                raise TypeError("ack takes a job, or a record and the GroupConsumer it came from")
            self._check()

    def _require_own(self, cluster: Cluster) -> None:
        if cluster is not self._cluster:
            raise ValueError(
                "the consumer belongs to another client; start the transaction with that client"
            )

    def _reserve(self, job: QueueMessage) -> None:
        if job._transaction is not self:
            job._require_unsettled()
            job._transaction = self
            self._jobs.append(job)
        if job.lost:
            raise Refused.of(Code.LEASE_LOST, "the job's lease was lost")

    def _decline(self, job: QueueMessage) -> None:
        """Abort and free a job that gets another outcome, unless the block has already ended."""
        if self._open:  # the broker holds no job before the commit
            text = "a job that the transaction had acked was nacked, rejected, released or snoozed"
            self._fail(Refused.of(Code.INVALID_TRANSACTION_STATE, text))
            self._jobs.remove(job)
            job._transaction = job._deferred = None

    def _check(self) -> None:
        if isinstance(self._error, Error):
            raise self._error
        if self._error is not None:
            raise TransactionAborted(self._error)

    async def send(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Headers = (),
        partition: int | None = None,
        timestamp: int | None = None,
        **attributes: Unpack[Attributes],
    ) -> None:
        """Add a message to the transaction. The arguments are those of Producer.send.

        Messages are buffered until the block ends or a batch reaches 256 KiB. A message cannot have
        delay or deliver_at. It can have an id only if the topic's dedup.window.ms is 0.
        """
        self._unstarted -= 1
        with self._call():
            key = None if key is None else to_bytes("key", key)
            value = None if value is None else to_bytes("value", value)
            if partition is not None:
                partition = to_int("partition", partition, "the partition number")
            if timestamp is None:
                timestamp = time_ns() // 1_000_000
            timestamp = to_int("timestamp", timestamp, "Unix milliseconds")
            if not 0 <= timestamp < 1 << 62:
                raise ValueError(f"timestamp is {timestamp}; it must be in Unix milliseconds")
            listed = _attributes.encode(**attributes)
            if attributes.get("delay") or attributes.get("deliver_at"):
                text = "a message in a transaction cannot have delay or deliver_at"
                raise Refused.of(Code.INVALID_REQUEST, text)
            named = dict(listed)
            placed_by = named.get("mq-id") if key is None else key
            listed[:0] = _headers.own(headers, lambda name: self._warn_dropped(name, named))
            async with self._lock:
                self._check()
                to = await self._choose(topic, placed_by, partition)
                await self._add(to, topic, timestamp, key, value, listed)

    def _warn_dropped(self, header: str, attributes: dict[str, bytes | None]) -> None:
        if header not in attributes and not self._cluster.warned_of_header:
            self._cluster.warned_of_header = True
            option = _attributes.OPTIONS[header][0]
            log.warning("the reserved header %r is not sent; pass %s= instead", header, option)

    async def _choose(self, name: str, key: bytes | None, number: int | None) -> Destination:
        cluster = self._cluster
        topic = cluster.topics.get(name)
        if topic is None or (number or 0) >= len(topic.leaders):
            seconds = cluster.settings.request_timeout
            topic = await retry(lambda: cluster.topic(name, refresh=True), seconds)
        if number is None and key is not None:
            number = partition_for(key, len(topic.leaders))
        if number is None:
            if name not in self._sticky:
                led = [n for n, leader in enumerate(topic.leaders) if leader]
                self._sticky[name] = random.choice(led or [0])
            number = self._sticky[name]
        if not 0 <= number < len(topic.leaders):
            text = f"topic {name!r} has no partition {number}; it has {len(topic.leaders)}"
            raise Refused.of(Code.INVALID_PARTITION, text)
        if (name, number) not in self._destinations:
            self._destinations[name, number] = Destination(cluster, name, number)
        return self._destinations[name, number]

    async def _add(
        self,
        to: Destination,
        topic: str,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: list[Header],
    ) -> None:
        callbacks: list[Callable[[Result | Exception], None]] = []
        try:
            interceptors = self._cluster.settings.interceptors
            callbacks += filter(None, (i.on_send(topic, headers) for i in interceptors))
            headers = [(name, _headers.encode(name, content)) for name, content in headers]
            record = timestamp, key, value, headers, BATCH_BYTES_MAX
            if self._buffered and self._buffered + _size(key, value, headers) > _BUFFER_BYTES_MAX:
                await self._flush()
            batch, size = to.batch, 0
            if batch and batch.count < BATCH_RECORDS_MAX:
                size = batch.add(*record)
            if not batch or not size:
                if batch:
                    await self._flush()
                batch = to.batch = Batch(Outcome(), 0, 0)
                size = batch.add(*record)
        except BaseException as e:
            for callback in callbacks:
                asyncio.get_running_loop().call_soon(callback, TransactionAborted(e))
            raise
        self._buffered += size
        batch.outcome.callbacks += [(batch.count - 1, callback) for callback in callbacks]

    async def _flush(self) -> None:
        await self._write(last=False)
        self._flushed, self._buffered = True, 0
        for to in self._destinations.values():
            to.report(None)

    async def _write(self, *, last: bool) -> Name:
        """Write the buffered batches in parallel. The last write includes the jobs and offsets."""
        self._cluster.check()
        name = self._name = self._name or await self._names.take(self._timeout_ms)
        writes = [to.write(to.batch, name.ref) for to in self._destinations.values() if to.batch]
        if last:
            for job in self._jobs:
                job._holding = True
            writes += [hold(self._cluster, *h) for h in hold_requests(self._jobs, name.ref)]
            writes += [offset.write(name.ref) for offset in self._offsets]
        tasks = [shared(write) for write in writes]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
        return name

    async def _commit(self) -> None:
        if not (self._buffered or self._jobs or self._offsets):
            return
        for offset in self._offsets:
            await offset.require_finished()
        try:
            await (await self._write(last=True)).commit()
        except Refused as e:
            # If all messages are still in memory, write them again under a new name. That does not
            # work with jobs, because the abort has ended their leases.
            in_doubt = self._name and self._name.in_doubt
            if e.code not in RETIRED or in_doubt or self._flushed or self._jobs:
                raise
            await self._drop_name()
            for to in self._destinations.values():
                to.restart()
            await (await self._write(last=True)).commit()
        self._names.give(self._name)
        self._name = None

    async def _drop_name(self) -> None:
        """Abort unless the commit may have succeeded, and never use the name again."""
        name, self._name = self._name, None
        if name:
            try:
                if not name.in_doubt:
                    await name.abort()
            finally:
                self._names.give(None)

    async def _give_up(self, failure: Error) -> None:
        try:
            async with self._lock:
                await self._drop_name()
        finally:
            self._report(failure)

    def _failure(self, cause: BaseException) -> Error:
        if self._unknown:
            why = str(cause) or type(cause).__name__
            return OutcomeUnknown(f"the transaction may or may not have committed: {why}")
        return TransactionAborted(cause)

    def _report(self, failure: Error | None) -> None:
        """Pass the outcome to the interceptors and consumers."""
        for to in self._destinations.values():
            to.report(failure)
        for job in self._jobs:
            job._end_transaction(failure)
        for offset in self._offsets:
            offset.end(failure is None, self._unknown)
        if failure is not None and not self._unknown:
            for consumer in self._consumers:
                rewind_unprocessed(consumer)


def _size(key: bytes | None, value: bytes | None, headers: Sequence[Header]) -> int:
    return len(key or b"") + len(value or b"") + sum(len(k) + len(v or b"") for k, v in headers)
