"""Sending the batches of one partition: "Producing" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
from collections import deque
from time import monotonic
from typing import TYPE_CHECKING

from pulsemq import _attributes, _batch
from pulsemq._backoff import Backoff
from pulsemq._cluster import Place, Topic
from pulsemq._connection import Connection
from pulsemq._protocol.init_producer import InitProducerResponse
from pulsemq._protocol.produce import Acks, ProduceRequest, ProduceResponse
from pulsemq._tasks import Signal, fail, spawn, within
from pulsemq.delivery import Outcome
from pulsemq.errors import Code, DeliveryTimeout, Error, Refused
from pulsemq.record import Result

if TYPE_CHECKING:
    from pulsemq.producer import Producer

DURABILITY = {0: "none", 1: "batch", 2: "sync"}
_IN_FLIGHT_MAX = 5
_DAMAGED_RETRIES = 3

# A batch accepts records for this many seconds, because they share the first one's deadline.
OPEN_MAX = 0.1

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
        parts = [Batch(self.outcome, self.first, self.opened)]
        for index, r in enumerate(self.records(), self.first):
            record = (r.timestamp, r.key, r.value, r.headers)
            if parts[-1].count == records_max or not parts[-1].add(*record, bytes_max):
                parts.append(Batch(self.outcome, index, self.opened))
                parts[-1].add(*record, bytes_max)
        return parts


class Sender:
    """Has a task for as long as it has batches. Numbered ones come before the others."""

    _blamed: Batch  # what the failure of a round is about

    def __init__(self, producer: Producer, place: Place) -> None:
        self._producer, self._cluster, self.place = producer, producer._cluster, place
        self.batches: deque[Batch] = deque()
        self.open: Batch | None = None  # the last one, while it takes records
        self._open_due = 0.0  # when the open batch's linger ends
        self._slot: asyncio.Future[None] | None = None  # the latest request for a send slot
        self._has_slot = False
        self.bytes_max = producer._batch_bytes
        self._flight: deque[tuple[Batch, asyncio.Future[ProduceResponse]]] = deque()
        self._identity: InitProducerResponse | None = None
        self._sequence: int | None = None  # None: it begins anew, under another identity
        self._cause: Error | None = None  # of the last failure, until there is a success
        self._backoff, self._changed = Backoff(), Signal()
        self._timer: asyncio.Handle | None = None
        self._task: asyncio.Task[None] | None = None

    def enqueue(self, batch: Batch) -> None:
        self.end_linger()  # the previous batch is full
        self.open, self._open_due = batch, batch.opened + self._producer._linger
        self.batches.append(batch)
        self._task = self._task or spawn(self._run())
        if not self._timer:
            self._timer = asyncio.get_running_loop().call_soon(self._expire)

    def end_linger(self) -> None:
        """Send the open batch as soon as possible. It accepts records until then."""
        self._open_due = 0.0
        self._producer._slots.grant(self._slot)
        self._changed.notify()

    def fail_all(self, error: Exception) -> None:
        while self.batches:
            self._finish(self.batches[0], error)

    def _expire(self) -> None:
        """Fail what is out of time. Sending goes on undisturbed, or it might never catch up."""
        self._timer = None
        while self.batches:
            head = self.batches[0]
            left = head.opened + self._producer._delivery_timeout - monotonic()
            if left > 0:
                self._timer = asyncio.get_running_loop().call_later(left, self._expire)
                return
            fate = "may have been stored" if head.unsure else "was not stored"
            late = DeliveryTimeout(
                f"{self._cause or 'the broker did not respond'}: delivery timed out, and "
                f"the message {fate} (send attempts: {head.attempts})"
            )
            late.__cause__ = self._cause
            self._finish(head, late)
            self._release_unused_slot()

    def _release_unused_slot(self) -> None:
        if all(batch.done for batch, _ in self._flight):
            self._release_slot()

    def _release_slot(self) -> None:
        if self._has_slot:
            self._has_slot = False
            self._producer._slots.release()

    async def _run(self) -> None:
        slots = self._producer._slots
        while self.batches:
            self._blamed, failure = self.batches[0], None
            due = min(self._open_due, self._blamed.opened + OPEN_MAX)
            self._slot = slots.request(due if self._blamed is self.open else 0.0)
            if self._slot:
                await self._slot
            self._has_slot = True
            # A round that has to wait for metadata or a connection passes its slot on.
            asyncio.get_running_loop().call_soon(self._release_unused_slot)
            try:
                await self._round()
            except Error as e:
                self._recover(self._blamed, e)
                failure = self._cause
            except Exception as e:  # a bug here must not leave anybody waiting
                self.fail_all(e)
            self._release_slot()
            if failure:
                await self._backoff.wait(failure)
        self._task = None

    async def _round(self) -> None:
        """Send over one connection until nothing is left or a batch fails."""
        topic = await self._cluster.topic(self.place.topic)
        if topic.id != self.place.topic_id:  # a namesake knows none of the numbers
            self.place, self._cause = self.place._replace(topic_id=topic.id), None
            self._renumber()
        if self._sequence is None:
            self._identity = await self._producer._identify(self._identity)
            self._sequence = 0
        async with self._cluster.leader("produce", self.place) as live:
            if self.batches:
                self._send(live, self.batches[0])
            while self._flight:
                if self._flight[0][1].done():
                    await self._receive()
                elif not (batch := self._next(topic)):
                    await self._changed.wait()
                elif batch is self.open and (left := self._open_due - monotonic()) > 0:
                    await within(left, self._changed.wait())
                else:
                    self._send(live, batch)

    def _next(self, topic: Topic) -> Batch | None:
        """Give the batch that may follow those in flight."""
        most = min(_IN_FLIGHT_MAX, self._cluster.limits.producer_batches_in_flight_max)
        sent = sum(not batch.done for batch, _ in self._flight)
        if self._cause or len(self._flight) >= most or sent == len(self.batches):
            return None
        # The broker remembers five batches: new ones would push out one that is repeated.
        if not self.batches[sent].packed and any(batch.unsure > 1 for batch, _ in self._flight):
            return None
        return self.batches[sent] if monotonic() < topic.fresh_until else None

    def _send(self, live: Connection, batch: Batch) -> None:
        if not self._has_slot:
            self._has_slot = True
            self._producer._slots.take()
        if batch is self.open:
            self.open = None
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
        if not batch.has_attributes or "attributes" in live.hello.features:
            answer = live.ask(request, ProduceResponse)
        else:
            answer = asyncio.Future()
            text = "the broker does not support IDs, delays, TTLs or priorities; upgrade it"
            fail(answer, Refused.of(Code.UNSUPPORTED_VERSION, text))
        answer.add_done_callback(lambda _: self._changed.notify())
        self._flight.append((batch, answer))

    async def _receive(self) -> None:
        self._blamed = self._flight[0][0]
        if failure := await self._answer():
            while self._flight:  # what fails behind it goes again behind it
                await self._answer()
            raise failure
        self._cause = None
        self._backoff.reset()

    async def _answer(self) -> Error | None:
        batch, answer = self._flight.popleft()
        offset, durability, duplicate = None, "none", True
        try:
            stored = await answer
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
                self._finish(head, e)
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
        old, self.batches, self.open, self._cause = self.batches, deque(), None, None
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
            self.open = None
        if isinstance(result, Exception):
            self._producer._count_failures(self.place.topic, batch.count, result)
        batch.outcome.set(range(batch.first, batch.first + batch.count), result)
        self._producer._held -= batch.size
        self._producer._changed.notify()
