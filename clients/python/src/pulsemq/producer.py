"""Sending messages."""

import asyncio
import contextlib
import inspect
import random
from bisect import bisect_right
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial
from itertools import accumulate
from time import monotonic, time_ns
from typing import Literal, Self, Unpack, cast

from pulsemq import _attributes, _codec, _headers
from pulsemq._arguments import reject_generator, to_bytes, to_int
from pulsemq._backoff import retry
from pulsemq._batch import HEADER_BYTES, PLAIN_MAX, PLAIN_OVERHEAD
from pulsemq._cluster import Cluster, Topic
from pulsemq._handler_call import HandlerCall, current_call, part_of_call, running_call
from pulsemq._headers import Headers
from pulsemq._outcome import Observer, Outcome
from pulsemq._partitioner import HASH_BITS, murmur2, murmur2_all, partition_for
from pulsemq._pending_senders import PendingSenders
from pulsemq._protocol.init_producer import InitProducerRequest, InitProducerResponse
from pulsemq._reply import Reply
from pulsemq._send_queue import SendQueue
from pulsemq._sender import Batch, Sender
from pulsemq._tasks import Closing, Signal, log, within
from pulsemq._unreported import Unreported
from pulsemq.delivery import BatchDelivery, Delivery
from pulsemq.errors import BufferFull, Closed, Code, DeliveryTimeout, Error, Refused
from pulsemq.message import Message, Messages, _encode, _Encoded
from pulsemq.options import Attributes, require_one_of, require_positive
from pulsemq.queue_message import QueueMessage
from pulsemq.record import Header, Record, Result

# A loop that only submits lets the event loop run after so many seconds.
_TURN_MAX = 0.002

# The event loop needs at most this many iterations to get from a response to the next send.
_BACKLOG_YIELDS = 4

# A batch call checks the time after this many keyed messages.
_KEYED_RUN_MAX = 512


def _sending(
    call: HandlerCall | None, runs: Sequence[tuple[Outcome, range]] = ()
) -> contextlib.AbstractContextManager[None]:
    return call.sending(runs) if call else contextlib.nullcontext()


class Producer(Closing):
    """Sends messages. Within a partition, they are stored once and in the order they were sent."""

    def __init__(
        self,
        cluster: Cluster,
        *,
        compression: _codec.Compression = "none",
        linger: float | None = None,
        batch_bytes: int = 256 << 10,
        batch_records: int = 8192,
        buffer_bytes: int = 64 << 20,
        when_full: Literal["wait", "refuse"] = "wait",
        delivery_timeout: float = 30.0,
    ) -> None:
        cluster.check()
        _codec.require(compression)
        require_one_of("when_full", when_full, "wait", "refuse")
        require_positive(batch_bytes=batch_bytes, batch_records=batch_records)
        require_positive(buffer_bytes=buffer_bytes, delivery_timeout=delivery_timeout)
        self._cluster, self._compression = cluster, compression
        self._pending = PendingSenders(delivery_timeout)
        # A batch accepts records for this many seconds, because they share its deadline.
        self._open_max = delivery_timeout / 30
        self._send_queue = SendQueue(linger, lambda: self._held)
        self._batch_bytes = min(batch_bytes, cluster.limits.batch_bytes_max)
        self._batch_records = min(batch_records, cluster.limits.batch_records_max)
        # A batch's last record takes the slow path, which ends the linger.
        self._plain_records = min(self._batch_records - 1, PLAIN_MAX)
        self._buffer_bytes, self._when_full = buffer_bytes, when_full
        self._delivery_timeout, self._interceptors = delivery_timeout, cluster.settings.interceptors
        self._senders: dict[tuple[str, int], Sender] = {}
        self._sticky: dict[str, Sender] = {}  # where records without a key go
        self._identity: InitProducerResponse | None = None
        self._identifying, self._admission = asyncio.Lock(), asyncio.Lock()
        self._queued = 0  # records that wait for admission
        self._held = 0  # bytes without a result
        self._sends_singly = False  # see _detect_burst
        self._failed = 0  # records, since the last flush
        self._unreported = Unreported(cluster.unreported)
        self._changed = Signal()
        self._turn_ends = 0.0
        self._closed = self._warned = False
        cluster.dialer.expect_responses_within(delivery_timeout, "produce")
        cluster.users.add(self)

    @part_of_call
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
    ) -> Result:
        """Send a message and wait until it is stored. Use submit to send without waiting."""
        return await (
            await self.submit(
                topic,
                value,
                key=key,
                headers=headers,
                partition=partition,
                timestamp=timestamp,
                **attributes,
            )
        )

    async def submit(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Headers = (),
        partition: int | None = None,
        timestamp: int | None = None,
        **attributes: Unpack[Attributes],
    ) -> Delivery:
        """Buffer a message for sending and return a Delivery to await later.

        This waits only for topic metadata and buffer space. Messages with the same key go to the
        same partition. timestamp is in Unix milliseconds and defaults to the current time.
        """
        if type(value) is not bytes and value is not None:
            value = to_bytes("value", value)
        if (call := current_call.get()) is not None and call.returned:
            call = None

        # This fast path for plain records is inline, because calls are most of the cost of sending.
        if (
            key is None
            and partition is None
            and timestamp is None
            and value is not None
            and not (headers or attributes or self._queued or self._closed)
            and (sender := self._sticky.get(topic)) is not None
            and (batch := sender.open) is not None
            and (now := monotonic()) < batch.plain_until
            and now < self._turn_ends
            and (index := batch.count) < self._plain_records
            and (size := len(value) + PLAIN_OVERHEAD) < PLAIN_MAX
            and (total := batch.size + size) <= sender.bytes_max - HEADER_BYTES
            and self._held < self._buffer_bytes
        ):
            batch.plain.append(value)
            batch.count, batch.size = index + 1, total
            self._held += size
            delivery = Delivery()
            delivery._outcome, delivery._index = batch.outcome, index
            if call is not None:
                call.add(batch.outcome, range(index, index + 1))
            return delivery

        if key is not None and type(key) is not bytes:
            key = key.encode() if type(key) is str else to_bytes("key", key)

        # This is the fast path for a keyed record whose partition has an open batch.
        if (
            key is not None
            and partition is None
            and timestamp is None
            and not (headers or attributes or self._queued or self._closed or self._interceptors)
            and (now := monotonic()) < self._turn_ends
            and self._held < self._buffer_bytes
            and (found := self._cluster.topics.get(topic))
        ):
            width = len(found.leaders)
            partition = (murmur2(key) & HASH_BITS) % width if width > 1 else 0
            if (
                (sender := self._senders.get((topic, partition)))
                and (batch := sender.open)
                and (index := batch.count) < self._plain_records
                and now - batch.opened < self._open_max
                and (size := batch.add(time_ns() // 1_000_000, key, value, (), sender.bytes_max))
            ):
                batch.plain_until = 0.0
                self._held += size
                delivery = Delivery()
                delivery._outcome, delivery._index = batch.outcome, index
                if call is not None:
                    call.add(batch.outcome, range(index, index + 1))
                return delivery

        if partition is not None:
            partition = to_int("partition", partition, "the partition number")
        if timestamp is not None:
            timestamp = to_int("timestamp", timestamp, "Unix milliseconds")
        own = _headers.own(headers, partial(self._warn_dropped, attributes)) if headers else ()
        listed: Sequence[Header] = ()
        named, placed_by = topic, key
        if attributes:
            listed = _attributes.encode(**attributes)
            placed_by = dict(listed).get("mq-id") if key is None else key
            if attributes.get("delay") or attributes.get("deliver_at"):
                if partition is not None:
                    listed.append(("mq-deliver-partition", b"%d" % partition))
                topic, partition = _attributes.SCHEDULE_PREFIX + topic, 0
        found, now = self._cluster.topics.get(topic), monotonic()
        if not self._held and not attributes:  # an idle producer has no reason to yield
            self._turn_ends = now + _TURN_MAX
        if (
            found is None
            or self._queued
            or self._closed
            or self._held >= self._buffer_bytes
            or now > self._turn_ends
            or (partition is not None and not 0 <= partition < len(found.leaders))
        ):
            with _sending(call):
                found, now = await self._admit(topic, partition, "id" in attributes), monotonic()
        sender = self._sticky.get(topic) if placed_by is None and partition is None else None
        if sender is None or sender.open is None:
            sender = self._choose(topic, found, placed_by, partition)
        plain_until = 0.0
        if timestamp is None:
            nanoseconds = time_ns()
            timestamp = nanoseconds // 1_000_000
            if key is None and partition is None and not self._interceptors:
                plain_until = now + (1_000_000 - nanoseconds % 1_000_000) / 1e9
        elif not 0 <= timestamp < 1 << 62:
            raise ValueError(f"timestamp is {timestamp}; it must be in Unix milliseconds")
        if own or self._interceptors:
            listed = [*own, *listed]
            callbacks = self._intercept(named, listed)

        # This is not a method of its own, since calls are what sending costs.
        batch, size = sender.open, 0
        if batch and batch.count < self._batch_records and now - batch.opened < self._open_max:
            size = batch.add(timestamp, key, value, listed, sender.bytes_max)
        if not batch or not size:
            self._cluster.check()
            if batch:  # it is full: the next records without a key go elsewhere
                self._sticky.pop(topic, None)
            batch = Batch(Outcome(), 0, now)
            size = batch.add(timestamp, key, value, listed, sender.bytes_max)
            sender.enqueue(batch, self._sends_singly and not self._held)
            if not self._held:
                asyncio.get_running_loop().call_soon(self._detect_burst, size)
        if batch.count == self._batch_records:
            sender.end_linger()
        batch.plain_until = plain_until if plain_until and batch.takes_plain() else 0.0
        self._held += size
        delivery = Delivery()
        delivery._outcome, delivery._index = batch.outcome, batch.count - 1
        if call is not None:
            call.add(batch.outcome, range(batch.count - 1, batch.count))
        if self._interceptors:
            for callback in filter(None, callbacks):
                delivery.when_done(Observer(callback))
        return delivery

    def _detect_burst(self, first_size: int) -> None:
        """Record whether an idle producer got only one message in an iteration of the event loop.

        If so, submit writes the next such message itself. Otherwise, that message waits for the
        end of the iteration, so that a burst shares one batch.
        """
        self._sends_singly = self._held <= first_size

    @part_of_call
    async def send_batch(self, topic: str, messages: Messages) -> list[Result]:
        """Send many messages, wait for all of them, and return their results in order.

        Each message is a value, or a Message if it needs options. The call is not atomic. If some
        messages fail, it raises BatchFailed, which has each message's result or error.
        """
        return await (await self.submit_batch(topic, messages))

    async def submit_batch(self, topic: str, messages: Messages) -> BatchDelivery:
        """Buffer many messages for sending and return a BatchDelivery to await later.

        If a value has the wrong type, or the producer can accept no message, this raises the same
        error as submit and sends nothing. The BatchDelivery and flush report all other failures.
        If the call is canceled, the messages that it has already buffered are still sent.
        """
        return await self._submit_encoded(topic, _encode(messages))

    async def _submit_encoded(self, topic: str, messages: _Encoded) -> BatchDelivery:
        delivery = BatchDelivery()
        with _sending(running_call(), delivery._runs):
            await self._submit_each(topic, messages, delivery)
        return delivery

    async def _submit_each(self, topic: str, messages: _Encoded, delivery: BatchDelivery) -> None:
        self._sends_singly &= len(messages) == 1
        # A message that is not plain counts as a full batch, so that _fill stops before it.
        full = self._batch_bytes
        sizes = [
            size if type(m) is bytes and (size := len(m) + PLAIN_OVERHEAD) < PLAIN_MAX else full
            for m in messages
        ]
        totals = list(accumulate(sizes, initial=0))
        keys = [m[0] for m in messages if type(m) is tuple] if totals[-1] >= full else []
        at, hashes = 0, iter(murmur2_all(keys))
        while at < len(messages):
            message, count = messages[at], 1
            try:
                if isinstance(message, Message):
                    first = await self.submit(topic, message.value, **message.options)
                elif isinstance(message, tuple):
                    next(hashes)
                    first = await self.submit(topic, message[1], key=message[0])
                else:
                    first = await self.submit(topic, message)
                    count += self._fill(topic, first, messages, totals, at + 1)
                delivery._add(first._outcome, first._index, count)
            except Exception as e:
                # Unlike an invalid option, a full buffer or an outage affects the remainder too.
                if isinstance(e, Error) and e.code != Code.INVALID_PARTITION:
                    if at == 0:
                        raise
                    count = len(messages) - at
                refused = Outcome()
                self._fail(topic, refused, range(count), e)
                delivery._add(refused, 0, count)
            else:
                if isinstance(message, tuple) and not (self._interceptors or self._queued):
                    count += self._fill_keyed(topic, delivery, messages, hashes, at + 1)
            at += count

    def _fill_keyed(
        self, name: str, into: BatchDelivery, messages: _Encoded, hashes: Iterator[int], start: int
    ) -> int:
        """Add the keyed records after one that submit has admitted, and return their number."""
        topic, runs = self._cluster.topics.get(name), into._runs
        if not topic:
            return 0
        before, width = len(runs), len(topic.leaders)
        now, timestamp = monotonic(), time_ns() // 1_000_000
        oldest, senders = now - self._open_max, self._senders
        for at in range(start, min(start + _KEYED_RUN_MAX, len(messages))):
            if type(message := messages[at]) is not tuple or self._held >= self._buffer_bytes:
                break
            (key, value), number = message, (next(hashes) & HASH_BITS) % width
            sender = senders.get((name, number)) or self._choose(name, topic, None, number)
            if not (
                (batch := sender.open)
                and batch.count < self._batch_records
                and batch.opened > oldest
                and (size := batch.add(timestamp, key, value, (), sender.bytes_max))
            ):
                batch = Batch(Outcome(), 0, now)
                size = batch.add(timestamp, key, value, (), sender.bytes_max)
                sender.enqueue(batch)
            if (count := batch.count) == self._batch_records:
                sender.end_linger()
            batch.plain_until = 0.0
            self._held += size
            runs.append((batch.outcome, range(count - 1, count)))
        return len(runs) - before

    def _fill(
        self, topic: str, after: Delivery, messages: _Encoded, totals: list[int], start: int
    ) -> int:
        """Add plain records to the batch that submit has just used, and return how many fit.

        totals[i] is the size of the messages before index i.
        """
        sender = self._sticky.get(topic)
        batch = sender.open if sender else None
        if not (sender and batch and batch.outcome is after._outcome and batch.plain_until):
            return 0
        room = min(sender.bytes_max - HEADER_BYTES - batch.size, self._buffer_bytes - self._held)
        fitting = bisect_right(totals, totals[start] + room) - 1 - start
        count = max(min(fitting, self._plain_records - batch.count), 0)
        size = totals[start + count] - totals[start]
        batch.plain += cast(list[bytes], messages[start : start + count])
        batch.count += count
        batch.size += size
        self._held += size
        return count

    def _fail(self, topic: str, outcome: Outcome, indexes: range, error: Exception) -> None:
        log.warning("%d messages for topic %r failed: %s", len(indexes), topic, error)
        self._failed += len(indexes)
        outcome.fail(indexes, error, self._unreported)

    def _warn_dropped(self, attributes: Attributes, header: str) -> None:
        options = _attributes.OPTIONS[header]
        if not self._warned and not any(attributes.get(option) for option in options):
            self._warned = True
            log.warning("the reserved header %r is not sent; pass %s= instead", header, options[0])

    def responder(
        self, respond: Callable[[Record], object], reply_topic: str, *more: str
    ) -> Callable[[QueueMessage], Awaitable[None]]:
        """Return a handler for QueueConsumer.handle that replies to requests.

        respond may be async. It returns the reply as str or bytes, and an exception that it raises
        is sent as a ReplyError. A request is acked once its reply is stored. It is rejected unless
        its reply topic is one of those given.
        """
        reject_generator(respond)

        async def handle(request: QueueMessage) -> None:
            reply = Reply(request.record, (reply_topic, *more))
            if reply.wanted:
                try:
                    value = respond(request.record)
                    reply.succeed(await value if inspect.isawaitable(value) else value)
                except Exception as e:
                    reply.fail(e)
                await reply.send(self)
            if reply.refusal:
                await request.reject(reply.refusal)

        return handle

    def _intercept(
        self, topic: str, headers: list[Header]
    ) -> list[Callable[[Result | Exception], None] | None]:
        callbacks = [interceptor.on_send(topic, headers) for interceptor in self._interceptors]
        if callbacks:  # an interceptor may have added values of any type
            headers[:] = [(name, _headers.encode(name, value)) for name, value in headers]
        return callbacks

    async def _admit(self, name: str, partition: int | None, has_id: bool) -> Topic:
        """Wait for the topic and for room, in the order of the calls."""
        self._cluster.check()
        self._queued += 1
        deadline = monotonic() + self._delivery_timeout
        try:
            async with self._admission:
                if monotonic() > self._turn_ends and self._held:
                    backlog = self._held > self._batch_bytes and not self._send_queue.behind
                    for _ in range(_BACKLOG_YIELDS if backlog else 1):
                        await asyncio.sleep(0)
                self._turn_ends = monotonic() + _TURN_MAX
                if has_id and partition is None and not self._closed:
                    await self._refresh_partitions(name, deadline - monotonic())
                topic = self._cluster.topics.get(name)
                if not self._closed and (not topic or (partition or 0) >= len(topic.leaders)):
                    topic = await self._look_up(name, deadline - monotonic())
                while self._held >= self._buffer_bytes and not self._closed:
                    if self._when_full == "refuse":
                        raise BufferFull(
                            f"the buffer is full: {self._held} bytes are unacknowledged"
                        )
                    await self._changed.wait()
        finally:
            self._queued -= 1
        if self._closed or not topic:
            raise Closed("the producer is closed")
        if not 0 <= (partition or 0) < len(topic.leaders):
            text = f"topic {name!r} has no partition {partition}; it has {len(topic.leaders)}"
            raise Refused.of(Code.INVALID_PARTITION, text)
        return topic

    async def _refresh_partitions(self, name: str, seconds: float) -> None:
        """Learn of partitions that were added while idle, because IDs are compared per partition.

        In an outage, only the first message waits, and the old partition count is used.
        """
        topic = self._cluster.topics.get(name)
        if topic and 0 < topic.fresh_until < monotonic():
            topic.fresh_until = 0
            with contextlib.suppress(Error):
                await within(seconds, self._cluster.topic(name))

    async def _look_up(self, name: str, seconds: float) -> Topic:
        try:
            return await retry(lambda: self._cluster.topic(name, refresh=True), seconds)
        except Error as e:
            if e.retriable:
                raise DeliveryTimeout(f"{e}: timed out looking up topic {name!r}") from e
            raise

    def _choose(self, name: str, topic: Topic, key: bytes | None, number: int | None) -> Sender:
        if number is None and key is not None:
            number = partition_for(key, len(topic.leaders))
        if number is None:
            led = [n for n, leader in enumerate(topic.leaders) if leader] or [0]
            self._sticky[name] = self._choose(name, topic, None, random.choice(led))
            return self._sticky[name]
        sender = self._senders.get((name, number))
        if sender is None:
            sender = self._senders[name, number] = Sender(self, topic.places[number])
        return sender

    async def _identify(self, used: InitProducerResponse | None) -> InitProducerResponse:
        """Give a producer id other than the one under which a partition was numbered."""
        async with self._identifying:
            if self._identity is None or self._identity is used:
                live = await self._cluster.any()
                self._identity = await live.ask(InitProducerRequest(), InitProducerResponse)
            return self._identity

    async def flush(self) -> int:
        """Wait for all pending results and return the number of failures since the last flush.

        Raises SendsFailed instead if you have not received the error of each failed message, by
        awaiting its delivery or through a callback. A failure is reported only once.
        """
        if self._failed:  # the end of the event loop may be the cause
            self._cluster.check_loop()
        await self._drain()
        return await self._report_failures()

    async def _report_failures(self) -> int:
        if self._unreported:
            await asyncio.sleep(0)  # the tasks that await these messages get their errors first
        failed, self._failed = self._failed, 0
        unreported, self._unreported = self._unreported, self._unreported.successor()
        unreported.report()
        return failed

    def _for_sdk(self) -> Self:
        """Hide this producer's failures from the client's close.

        The SDK awaits each of its own sends, and raises an error if it stops waiting.
        """
        self._unreported = Unreported()
        return self

    def _end_lingers(self) -> None:
        for sender in self._pending.senders:
            if sender.open:
                sender.end_linger()

    async def _drain(self) -> None:
        self._end_lingers()
        began = monotonic()
        for sender in list(self._pending.senders):
            while sender.batches and sender.batches[0].opened <= began:
                self._cluster.check_loop()
                await sender.batches[0].outcome.changed.wait()

    def _unacknowledged(self) -> int:
        return sum(batch.count for sender in self._pending.senders for batch in sender.batches)

    async def close(self, timeout: float = 30.0) -> int:
        """Stop accepting messages and flush. Messages left at the timeout fail with Closed."""
        await self._shut_down(timeout)
        return await self._report_failures()

    async def _shut_down(self, timeout: float) -> None:
        self._closed = True
        self._end_lingers()
        self._changed.notify()
        await within(timeout, self._changed.until(lambda: self._held == 0))
        self._fail_all("the producer was closed")
        self._cluster.users.discard(self)

    def _fail_all(self, cause: str) -> None:
        for sender in list(self._pending.senders):
            sender.fail_all(Closed(f"{cause} before the message was acknowledged"))
