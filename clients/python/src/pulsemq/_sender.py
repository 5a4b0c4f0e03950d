"""Sending the batches of one partition: "Producing" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
import math
from collections import deque
from copy import copy
from typing import TYPE_CHECKING

from pulsemq import _attributes, _batch
from pulsemq._cluster import Place
from pulsemq._connection import Connection
from pulsemq._outcome import Outcome
from pulsemq._protocol.init_producer import InitProducerResponse
from pulsemq._protocol.produce import Acks, ProduceRequest, ProduceResponse
from pulsemq._recovery import Recovery
from pulsemq._tasks import spawn
from pulsemq.errors import Code, DeliveryTimeout, Error, Refused
from pulsemq.record import Result

if TYPE_CHECKING:
    from pulsemq.producer import Producer

DURABILITY = {0: "none", 1: "batch", 2: "sync"}
_IN_FLIGHT_MAX = 5
_DAMAGED_RETRIES = 3

# Failures that leave open whether the batch is stored. None is a connection that has ended.
_UNSURE = {None, Code.TIMED_OUT, Code.SHUTTING_DOWN, Code.PARTITION_UNAVAILABLE, Code.STORAGE_ERROR}


class Batch(_batch.Builder):
    """Records on their way."""

    def __init__(self, outcome: Outcome, first: int, opened: float) -> None:
        super().__init__()
        self.outcome, self.first, self.opened = outcome, first, opened
        self.packed: bytes | None = None  # once it is numbered
        self.attempts = self.damaged = 0
        self.unsure = 0  # attempts that may have stored it
        self.done = False
        self.plain_until = 0.0  # when the millisecond of the last record's timestamp ends

    def split(self, bytes_max: int, records_max: int) -> list[Batch]:
        self.outcome.split = True
        parts = [Batch(self.outcome, self.first, self.opened)]
        for index, r in enumerate(self.records(), self.first):
            record = (r.timestamp, r.key, r.value, r.headers)
            if parts[-1].count == records_max or not parts[-1].add(*record, bytes_max):
                parts.append(Batch(self.outcome, index, self.opened))
                parts[-1].add(*record, bytes_max)
        return parts


def for_one_message(e: Error) -> Error:
    """Reword the broker's advice to send smaller batches, which one message can't follow."""
    if not isinstance(e, Refused) or e.code != Code.BATCH_TOO_LARGE:
        return e
    details = copy(e.details)
    details.text = details.text.replace("the batch is", "the message with its overhead is")
    details.text = details.text.replace("smaller batches", "a smaller message")
    return Refused(details)


class Sender:
    """Sends a partition's batches in order. Numbered ones come before the others.

    It has a task only while it backs off or waits for metadata, a producer ID or a connection.
    """

    _live: Connection  # carries all requests in flight
    _epoch: int  # the leader epoch of those requests

    def __init__(self, producer: Producer, place: Place) -> None:
        self._producer, self._cluster, self.place = producer, producer._cluster, place
        self._queue = producer._send_queue
        self.batches: deque[Batch] = deque()
        self.open: Batch | None = None  # the last one, while it takes records
        self.bytes_max = producer._batch_bytes
        self._flight: deque[tuple[Batch, asyncio.Future[ProduceResponse]]] = deque()
        self._identity: InitProducerResponse | None = None
        self._sequence: int | None = None  # None: it begins anew, under another identity
        self._failure: tuple[Batch, Error] | None = None  # handled once nothing is in flight
        self._cause: Error | None = None  # of the last failure, until there is a success
        self._recovery = Recovery(self._cluster, place)
        self._task: asyncio.Task[None] | None = None

    def enqueue(self, batch: Batch, at_once: bool = False) -> None:
        if self.open:  # it is full
            self.end_linger()
        self.open = batch
        self.batches.append(batch)
        if at_once:
            self.advance()
            self._queue.flush()
        else:
            self._queue.add(self, batch.opened)
        if not batch.done:
            self._producer._pending.add(self)

    def end_linger(self) -> None:
        """Send the open batch as soon as possible. It accepts records until then."""
        self._queue.lingering.pop(self, None)
        self._queue.wake(self)

    def restart(self) -> None:
        """Continue after the end of asyncio.run has canceled this sender's task."""
        if self._task and self._task.done():
            self._task = None
        self.end_linger()

    def _seal(self) -> None:
        """Stop adding records to the open batch."""
        self.open = None
        self._queue.lingering.pop(self, None)

    def fail_all(self, error: Exception) -> None:
        while self.batches:
            self._finish(self.batches[0], error)

    def expire(self, opened_by: float) -> float:
        """Fail the batches that were opened by then, and return when the next one was opened.

        Sending continues undisturbed, or it might never catch up.
        """
        while self.batches:
            head = self.batches[0]
            if head.opened > opened_by:
                return head.opened
            fate = "may have been stored" if head.unsure else "was not stored"
            late = DeliveryTimeout(
                f"{self._cause or 'the broker did not respond'}: delivery timed out, and "
                f"the message {fate} (send attempts: {head.attempts})"
            )
            late.__cause__ = self._cause
            self._finish(head, late)
            if all(batch.done for batch, _ in self._flight):
                self._queue.release(self)
        return math.inf

    def advance(self) -> None:
        """Send every batch that may be sent now. The send queue flushes the requests."""
        try:
            while not self._task and (batch := self._next()):
                live = self._cluster.connected_leader("produce", self.place)
                if self._flight:
                    if live is not self._live:
                        return
                elif live and self._has_identity():
                    self._live = live
                    self._epoch = self._cluster.topics[self.place.topic].epochs[self.place.number]
                else:
                    self._task = spawn(self._resume(None))
                    return
                self._send(batch)
                if batch is self.batches[-1]:
                    return
        except Exception as e:  # a bug here must not leave anybody waiting
            self.fail_all(e)

    def _has_identity(self) -> bool:
        if self._sequence is None and self._producer._identity is not self._identity:
            self._identity, self._sequence = self._producer._identity, 0
        return self._sequence is not None

    async def _resume(self, failure: Error | None) -> None:
        """Back off after a failure, and retry until the first batch is in flight."""
        try:
            while self.batches and not self._flight:
                if failure:
                    await self._recovery.wait(failure)
                failure = await self._connect_and_send() if self.batches else None
        except Exception as e:
            self.fail_all(e)
        finally:
            self._task = None
        self.advance()
        self._queue.flush()

    async def _connect_and_send(self) -> Error | None:
        head = self.batches[0]
        try:
            topic = await self._cluster.topic(self.place.topic)
            if topic.id != self.place.topic_id:  # a recreated topic knows none of the sequences
                self.place, self._cause = self.place._replace(topic_id=topic.id), None
                self._renumber()
            if self._sequence is None:
                try:
                    self._identity = await self._producer._identify(self._identity)
                except Refused as e:
                    if e.code in (Code.UNAUTHENTICATED, Code.NOT_ALLOWED):
                        raise
                    self._cause = e
                    return e
                self._sequence = 0
            async with self._cluster.leader("produce", self.place) as live:
                if self.batches:
                    self._live, self._epoch = live, topic.epochs[self.place.number]
                    self._send(self.batches[0])
        except Error as e:
            self._recover(head, e)
            return self._cause
        return None

    def _next(self) -> Batch | None:
        """Return the batch that may follow those in flight."""
        flight = self._flight
        sent = sum(not batch.done for batch, _ in flight) if flight else 0
        if self._failure or sent == len(self.batches):
            return None
        batch = self.batches[sent]
        if batch is self.open and self in self._queue.lingering:
            return None
        if not flight:
            return batch
        most = min(_IN_FLIGHT_MAX, self._cluster.limits.producer_batches_in_flight_max)
        if self._cause or len(flight) >= most:
            return None
        # The broker remembers five batches: new ones would push out one that is repeated.
        if not batch.packed and any(earlier.unsure > 1 for earlier, _ in flight):
            return None
        return batch

    def _send(self, batch: Batch) -> None:
        live = self._live
        if batch is self.open:
            self._seal()
        if batch.packed is None:
            assert self._identity
            assert self._sequence is not None
            number = (self._identity.producer_id, self._identity.producer_epoch, self._sequence)
            batch.packed = batch.build(self._producer._compression, number)
            self._sequence = (self._sequence + batch.count) % 2**31
        batch.attempts += 1
        batch.unsure += 1
        _, topic_id, partition = self.place
        request = ProduceRequest(topic_id, partition, -1, Acks.DURABLE, 0, batch=batch.packed)
        answer = live.ask(request, ProduceResponse, 0, False, on_done=self._receive)
        self._queue.unflushed.add(live)
        self._flight.append((batch, answer))
        self._queue.busy.add(self)
        self._queue.message_bytes = batch.size / batch.count

    def _receive(self) -> None:
        """Handle the responses in order. Batches after a failed one are resent after it."""
        flight = self._flight
        while flight and flight[0][1].done():
            batch, answer = flight.popleft()
            if error := self._complete(batch, answer):
                self._failure = self._failure or (batch, error)
            elif not self._failure:
                self._cause = None
                self._recovery.succeeded()
        if not flight:
            self._queue.release(self)
            if self._failure:
                (batch, error), self._failure = self._failure, None
                self._recover(batch, self._cluster.failed(self.place, self._epoch, error))
                self._task = spawn(self._resume(self._cause))
        if self.batches and (self.batches[0] is not self.open or self not in self._queue.lingering):
            self._queue.wake(self)

    def _complete(self, batch: Batch, answer: asyncio.Future[ProduceResponse]) -> Error | None:
        offset, durability, duplicate = None, "none", True
        try:
            stored = answer.result()
            offset, durability = stored.base_offset, DURABILITY.get(stored.durability, "none")
            duplicate = stored.duplicate
            for known in stored.dropped.duplicates if stored.dropped else ():
                batch.outcome.duplicates[batch.first + known.position] = known.offset
        except Error as e:
            if e.code != Code.DUPLICATE_SEQUENCE:
                batch.unsure -= e.code not in _UNSURE
                return e
        topic = self.place.topic.removeprefix(_attributes.SCHEDULE_PREFIX)
        result = Result(topic, self.place.number, offset, durability, duplicate)
        if topic != self.place.topic:
            result = result._replace(offset=None, scheduled=True)
        self._finish(batch, result)
        return None

    def _recover(self, head: Batch, e: Error) -> None:
        before, self._cause = self._cause, e
        match e.code:
            case Code.CORRUPT_BATCH if head.damaged < _DAMAGED_RETRIES:
                head.damaged += 1
            case Code.UNKNOWN_TOPIC if not before or before.code != e.code:
                pass  # METADATA may know a namesake
            case Code.UNKNOWN_TOPIC:
                self.fail_all(e)
                self._cause = None
            case Code.OUT_OF_ORDER_SEQUENCE:
                self._renumber()
            case Code.UNKNOWN_PRODUCER | Code.INVALID_PRODUCER_EPOCH:
                for batch in list(self.batches):
                    if batch.unsure or (batch is head and e.code == Code.INVALID_PRODUCER_EPOCH):
                        self._finish(batch, e)
                self._renumber()
            case Code.BATCH_TOO_LARGE | Code.INVALID_TIMESTAMP | Code.INVALID_REQUEST if (
                head.count > 1 and not head.unsure and not head.done
            ):
                self._halve(e)
            case _ if not e.retriable:
                self._finish(head, for_one_message(e) if head.count == 1 else e)
                self._cause = None

    def _renumber(self) -> None:
        """Begin anew with batches of which none is stored."""
        self._sequence = None
        for batch in self.batches:
            batch.packed, batch.unsure = None, 0

    def _halve(self, e: Error) -> None:
        """Close in on the record that is to blame, and make all batches small enough."""
        if isinstance(e, Refused) and e.code == Code.BATCH_TOO_LARGE and e.details.limit:
            self.bytes_max = min(self.bytes_max, e.details.limit)
        self._renumber()
        self._seal()
        old, self.batches, self._cause = self.batches, deque(), None
        for batch in old:
            parts = [batch]
            if batch is old[0] or batch.size > self.bytes_max:
                parts = batch.split(self.bytes_max, (batch.count + 1) // 2)
            self.batches.extend(parts)
            self._producer._held += sum(part.size for part in parts) - batch.size

    def _finish(self, batch: Batch, result: Result | Exception) -> None:
        if batch.done:
            return
        batch.done = True
        self.batches.remove(batch)
        if batch is self.open:
            self._seal()
        if not self.batches:
            self._producer._pending.remove(self)
        indexes = range(batch.first, batch.first + batch.count)
        if isinstance(result, Exception):
            self._producer._fail(self.place.topic, batch.outcome, indexes, result)
        else:
            batch.outcome.set(indexes, result)
        self._producer._held -= batch.size
        self._producer._changed.notify()
