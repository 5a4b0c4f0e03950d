"""A blocking client for programs without an event loop.

The connections run on a background thread, so a busy program does not lose them. Each call is
handed to that thread, so use the batch calls for high throughput. Clients, producers and queue
consumers are thread-safe. Other consumers belong to one thread, although any thread may ack their
messages or close them. Buffered messages are flushed when the interpreter exits.
"""

import asyncio
import atexit
import inspect
import os
import sys
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import cache, partial, wraps
from itertools import repeat
from typing import Any, Concatenate, Self, Unpack, overload

import pulsemq
from pulsemq._arguments import reject_generator, require_producer_topic
from pulsemq._blocking_token import BlockingToken
from pulsemq._group_loop import BlockingLoop
from pulsemq._handler_threads import HandlerFailed, HandlerThreads
from pulsemq._loop import Loop
from pulsemq._outcome import Observer
from pulsemq._reading import Reading
from pulsemq._reply import Reply
from pulsemq._row import LazyRecord
from pulsemq._send_future import BatchFuture, SendFuture
from pulsemq._signals import in_signal_handler
from pulsemq._tasks import keeping, spawn
from pulsemq._threads import relay
from pulsemq._unreported import raise_together
from pulsemq.errors import Closed, SendsFailed
from pulsemq.message import Message, Messages, _encode, _Encoded
from pulsemq.options import (
    Callback,
    ConnectOptions,
    ConsumerOptions,
    GroupOptions,
    ProducerOptions,
    QueueOptions,
    SendOptions,
)
from pulsemq.record import Record, Result
from pulsemq.serializer import Serializer, serializer_for


class _Blocking:
    """Wraps an object of the asyncio API."""

    def __init__(self, loop: Loop, inner: Any) -> None:
        self._loop, self._inner = loop, inner


def _blocking[**P, T](
    method: Callable[Concatenate[Any, P], Awaitable[T]],
) -> Callable[Concatenate[_Blocking, P], T]:
    """Return the blocking version of a method, with the same signature and documentation."""

    @wraps(method, updated=())  # its attributes may mark it as a coroutine function
    def wait(self: _Blocking, /, *arguments: P.args, **keywords: P.kwargs) -> T:
        bound: Callable[P, Awaitable[T]] = getattr(self._inner, method.__name__)
        return self._loop.wait(lambda: bound(*arguments, **keywords))

    return wait


class _Closing(_Blocking):
    """A base class for objects that close at the end of a with block."""

    def close(self, timeout: float = 30.0) -> object:
        """Close this object and wait until it is closed. It is safe to call this twice."""
        return None if self._loop.ended else self._loop.wait(lambda: self._inner.close(timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        with keeping(raised):
            self.close()


async def _or_none[T](work: Awaitable[T], timeout: float | None) -> T | None:
    try:
        async with asyncio.timeout(timeout) as limit:
            return await work
    except TimeoutError:
        if not limit.expired():  # a callback has raised it
            raise
        return None


class Producer(_Closing):
    """The blocking version of pulsemq.Producer."""

    _inner: pulsemq.Producer

    send = _blocking(pulsemq.Producer.send)

    def submit(
        self, topic: str, value: bytes | str | None, **options: Unpack[SendOptions]
    ) -> Future[Result]:
        """Buffer a message for sending and return a Future for its result.

        If the message fails, and you neither ask the Future for its outcome nor add a callback, the
        next flush or close raises SendsFailed.
        """
        future: SendFuture[Result] = SendFuture(self._loop)

        async def submit(finish: Callable[[Result | Exception], None]) -> None:
            delivery = future.delivery = await self._inner.submit(topic, value, **options)
            delivery.when_done(Observer(future.complete, finish))

        return self._start(future, submit)

    def send_batch(self, topic: str, messages: Messages) -> list[Result]:
        """Send many messages and wait for all of them, as pulsemq.Producer.send_batch does."""
        return self._send_encoded(topic, _encode(messages))

    def submit_batch(self, topic: str, messages: Messages) -> Future[list[Result]]:
        """Buffer many messages for sending and return one Future for all their results."""
        return self._submit_encoded(topic, _encode(messages))

    def _send_encoded(self, topic: str, messages: _Encoded) -> list[Result]:
        async def send() -> list[Result]:
            return await (await self._inner._submit_encoded(topic, messages))

        return self._loop.wait(send)

    def _submit_encoded(self, topic: str, messages: _Encoded) -> Future[list[Result]]:
        future = BatchFuture(self._loop)

        async def submit(finish: Callable[[list[Result] | Exception], None]) -> None:
            async def report() -> None:
                future.complete(finish, await future.delivery._wait() or [])

            future.delivery = await self._inner._submit_encoded(topic, messages)
            self._inner._send_queue.share_cpu()
            spawn(report())

        return self._start(future, submit)

    def _start[T](
        self,
        future: SendFuture[T],
        submit: Callable[[Callable[[T | Exception], None]], Awaitable[None]],
    ) -> Future[T]:
        """Run submit on the event loop, and pass it the function that completes the future."""
        self._loop.callbacks.wait_if_full()
        finish = relay(future.finish)
        try:
            self._loop.wait(lambda: submit(finish))
        except Exception as e:
            finish(e)  # a relay keeps its resources until it is called
            raise
        return future

    def flush(self) -> int:
        """Wait for all pending results, and report failures as pulsemq.Producer.flush does."""
        return self._report(self._inner.flush, None)

    def _report(self, flush: Callable[[], Awaitable[int]], timeout: float | None) -> int:
        """Flush, and wait for the callbacks even if some messages have failed."""
        try:
            failed = self._loop.wait(flush)
        except SendsFailed:
            self._loop.callbacks.wait(timeout)
            raise
        self._loop.callbacks.wait(timeout)
        return failed

    def responder(
        self, respond: Callable[[Record], bytes | str | None], reply_topic: str, *more: str
    ) -> Callable[[QueueMessage], None]:
        """Return a handler for a Worker that replies to requests, as pulsemq.Producer does."""
        reject_generator(respond)

        def handle(request: QueueMessage) -> None:
            reply = Reply(request.record, (reply_topic, *more))
            if reply.wanted:
                try:
                    reply.succeed(respond(request.record))
                except Exception as e:
                    reply.fail(e)
                self._loop.wait(lambda: reply.send(self._inner))
            if reply.refusal:
                request.reject(reply.refusal)

        return handle

    def send_all(
        self, topic: str, records: Iterable[tuple[bytes | str | None, bytes | str | None]]
    ) -> list[Result]:
        """Send (key, value) pairs and wait until all are stored or one fails."""
        pairs = list(records)

        async def send() -> list[Result]:
            taken = [await self._inner.submit(topic, value, key=key) for key, value in pairs]
            try:
                return [await delivery for delivery in taken]
            except Exception:  # this error stands for the whole call
                for delivery in taken:
                    delivery.when_done(lambda _: None)
                raise

        return self._loop.wait(send)

    def close(self, timeout: float = 30.0) -> int:
        """Flush and close the producer. This reports failures as flush does."""
        return 0 if self._loop.ended else self._report(partial(self._inner.close, timeout), timeout)


class TypedProducer[T](_Closing):
    """The blocking version of pulsemq.TypedProducer. It serializes on the calling thread."""

    def __init__(self, producer: Producer, topic: str, serializer: Serializer[T]) -> None:
        super().__init__(producer._loop, producer._inner)
        self._producer, self._topic, self._serializer = producer, topic, serializer

    def send(self, value: T, **options: Unpack[SendOptions]) -> Result:
        """Send an object and wait until it is stored."""
        return self._producer.send(self._topic, self._serializer.serialize(value), **options)

    def submit(self, value: T, **options: Unpack[SendOptions]) -> Future[Result]:
        """Buffer an object for sending and return a Future for its result."""
        return self._producer.submit(self._topic, self._serializer.serialize(value), **options)

    def send_batch(self, messages: Iterable[T | Message[T]]) -> list[Result]:
        """Send many objects and wait for all of them, as Producer.send_batch does."""
        encoded = _encode(messages, self._serializer.serialize)
        return self._producer._send_encoded(self._topic, encoded)

    def submit_batch(self, messages: Iterable[T | Message[T]]) -> Future[list[Result]]:
        """Buffer many objects for sending. If one cannot be serialized, none is sent."""
        encoded = _encode(messages, self._serializer.serialize)
        return self._producer._submit_encoded(self._topic, encoded)

    def flush(self) -> int:
        """Wait for all pending results, and report failures as pulsemq.Producer.flush does."""
        return self._producer.flush()

    def close(self, timeout: float = 30.0) -> int:
        """Flush and close the producer. This reports failures as flush does."""
        return self._producer.close(timeout)


class Requester(_Closing):
    """The blocking version of pulsemq.Requester. It is thread-safe."""

    request = _blocking(pulsemq.Requester.request)

    def close(self, timeout: float = 0) -> None:
        """Close the requester. Pending requests fail with Closed."""
        super().close(timeout)


class Consumer(_Closing):
    """The blocking version of pulsemq.Consumer. Use it as `for record in consumer`."""

    begin = _blocking(Reading.begin)
    seek = _blocking(Reading.seek)
    pause = _blocking(Reading.pause)
    resume = _blocking(Reading.resume)

    def __init__(self, loop: Loop, consumer: Reading) -> None:
        super().__init__(loop, consumer)
        self._consumer = consumer
        self._reader: threading.Thread | None = None

    def __iter__(self) -> Iterator[Record]:
        return self

    def __next__(self) -> Record:
        for record in self._read(1, None, loop=True):
            return record
        raise StopIteration

    def poll(self, most: int | None = None, timeout: float | None = None) -> list[Record]:
        """Wait for messages. The result is empty after the timeout or if the consumer is closed."""
        return self._read(most, timeout, loop=False)

    def _read(self, most: int | None, timeout: float | None, *, loop: bool) -> list[Record]:
        self._reader = threading.current_thread()
        poll = partial(self._consumer._poll, most, yielding=False, loop=loop)
        return self._loop.wait(lambda: _or_none(poll(), timeout)) or []

    def positions(self) -> dict[tuple[str, int], int]:
        """Return the offset of the next message by topic and partition."""
        return self._loop.call(self._consumer.positions)


class GroupConsumer(Consumer):
    """The blocking version of pulsemq.GroupConsumer. Callbacks run on their own threads."""

    commit = _blocking(pulsemq.GroupConsumer.commit)

    def __init__(self, loop: Loop, consumer: pulsemq.GroupConsumer) -> None:
        super().__init__(loop, consumer)
        self._member = consumer
        self._close_begun = False  # by a signal handler, so the next empty read finishes it

    def __iter__(self) -> Iterator[Record]:
        self._loop.call(self._member._start_loop)
        return BlockingLoop(self._member, self.__next__)

    def _read(self, most: int | None, timeout: float | None, *, loop: bool) -> list[Record]:
        records = super()._read(most, timeout, loop=loop)
        if self._close_begun and not records:
            self.close()
        return records

    def ack(self, records: Record | Iterable[Record]) -> None:
        """Mark messages as processed, as pulsemq.GroupConsumer.ack does. Any thread may call it."""
        self._member.ack(records)

    def handle(self, handler: Callable[[Record], object]) -> None:
        """Call a handler for each message, as pulsemq.GroupConsumer.handle does.

        The handler runs on up to concurrency other threads. A signal handler may call close.
        """
        threads = HandlerThreads(self._loop, handler)
        self._handle(threads, lambda records: threads.call(records[0]), 1)

    def handle_batches(
        self, handler: Callable[[list[Record]], object], batch_size: int | None = None
    ) -> None:
        """Like handle, but call the handler with the buffered messages of one partition."""
        threads = HandlerThreads(self._loop, handler)
        self._handle(threads, threads.call, batch_size)

    def _handle(
        self, threads: HandlerThreads, call: Callable[[list[Record]], object], size: int | None
    ) -> None:
        async def run() -> BaseException | None:
            try:
                await self._member._handle(call, size, interruptible=False)
            except HandlerFailed as failed:
                return failed.error
            finally:
                threads.end()
            return None

        if (error := self._loop.wait(run)) is not None:
            raise error

    def close(self, timeout: float = 30.0) -> None:
        """Commit and leave the group.

        This first waits for the running handlers, and for the acks of another thread's last
        read. If a handler calls this, it only begins the close.

        In a signal handler that has interrupted the reading thread, this commits the acks so far.
        If the last read is unacked or on_revoked is set, it returns before the consumer has left
        its group. The thread can still ack its messages, and its next read finishes the close.
        """
        reader, caller = self._reader, threading.current_thread()
        if self._loop.ended:
            return
        if reader is caller and in_signal_handler():
            self._close_begun = True
            self._loop.wait(partial(self._member._close_without_blocking_reader, timeout))
            return

        async def close() -> None:
            if not reader or reader is caller or not reader.is_alive():
                self._member._abandon()
            await self._member._close(timeout)

        self._loop.wait(close)


class QueueMessage(_Blocking, LazyRecord):
    """The blocking version of pulsemq.QueueMessage. Its methods wait for the broker's response."""

    nack = _blocking(pulsemq.QueueMessage.nack)
    reject = _blocking(pulsemq.QueueMessage.reject)
    release = _blocking(pulsemq.QueueMessage.release)
    snooze = _blocking(pulsemq.QueueMessage.snooze)
    extend = _blocking(pulsemq.QueueMessage.extend)

    key: bytes | None
    value: bytes | None
    attempt: int
    last: bool
    _inner: pulsemq.QueueMessage

    @classmethod
    def _wrap(cls, loop: Loop, jobs: list[pulsemq.QueueMessage]) -> list[QueueMessage]:
        """Wrap jobs without calling __init__, which would be one more call for each job."""
        wrappers = list(map(object.__new__, repeat(cls, len(jobs))))
        for wrapper, job in zip(wrappers, jobs, strict=True):
            wrapper._loop, wrapper._inner = loop, job
            wrapper._row, wrapper.key, wrapper.value = job._row, job.key, job.value
            wrapper.attempt, wrapper.last = job.attempt, job.last
        return wrappers

    def ack(self, *, wait: bool = True) -> None:
        """Mark the job as done, and wait until the broker has fsynced the ack.

        wait=False is much faster. The ack is sent in the background, and a failure goes to
        on_error. A job that you have settled or passed to a transaction keeps that outcome.
        """
        if wait:
            self._loop.wait(self._inner.ack)
        else:
            _ack_in_background(self._loop, self._inner._source._queue, [self._inner])

    @property
    def lost(self) -> bool:
        """Whether the lease was lost, in which case another worker may have the job."""
        return self._inner.lost

    @overload
    def decode[T](self, kind: type[T] | Serializer[T]) -> T: ...

    @overload
    def decode(self, kind: object) -> Any: ...  # a union or another type that is not a class

    def decode(self, kind: Any) -> Any:
        """Deserialize the value with a serializer, or as JSON if kind is a type."""
        return self.record.decode(kind)


def _ack_in_background(
    loop: Loop, consumer: pulsemq.QueueConsumer, jobs: list[pulsemq.QueueMessage]
) -> None:
    """Queue acks for the next read or tick. The event loop is woken only if they would be late."""
    if loop.ended:
        raise Closed("the client is closed")
    first = not consumer._acks
    consumer._acks.extend(jobs)
    if consumer._ending or (first and consumer._arrived.waiting):
        loop.post(consumer._apply_acks)


class QueueConsumer(_Closing):
    """The blocking version of pulsemq.QueueConsumer. Each thread may run its own loop."""

    def __init__(self, loop: Loop, consumer: pulsemq.QueueConsumer) -> None:
        super().__init__(loop, consumer)
        self._consumer = consumer
        self._looping: list[int] = []  # the thread ID of each running loop
        self._closers: set[int] = set()  # the threads whose close has only begun
        self._main_thread_polls = False  # signal handlers run on that thread

    def poll(self, timeout: float | None = None) -> QueueMessage | None:
        """Wait for a job, which you must then settle."""
        message = self._poll(self._consumer._take, timeout)
        return QueueMessage._wrap(self._loop, [message])[0] if message else None

    def poll_batch(self, batch_size: int, timeout: float | None = None) -> list[QueueMessage]:
        """Wait for a job, and return up to batch_size, as pulsemq.QueueConsumer.poll_batch does.

        The list is empty after the timeout or if the consumer is closed.
        """
        return self._poll(partial(self._next_batch, [], batch_size), timeout) or []

    def _poll[T](self, take: Callable[[], Awaitable[T]], timeout: float | None) -> T | None:
        thread = threading.get_ident()
        if thread == threading.main_thread().ident:
            self._main_thread_polls = True
        taken = self._loop.wait(lambda: _or_none(take(), timeout))
        if not taken and thread in self._closers and not self._loop.ended:
            self._loop.wait(self._consumer._close_without_waiting_for_jobs)
        return taken

    async def _next_batch(
        self, current: list[pulsemq.QueueMessage], batch_size: int
    ) -> list[QueueMessage]:
        """Check that the current jobs are settled, and replace them with the next batch.

        Doing all of this in one call on the event loop saves a thread switch for each batch.
        """
        self._consumer._require_settled(current, batch=True)
        current.clear()
        current += await self._consumer._take_batch(batch_size)
        return QueueMessage._wrap(self._loop, current)

    async def _next_job(self, current: list[pulsemq.QueueMessage]) -> list[QueueMessage]:
        self._consumer._require_settled(current, batch=False)
        current.clear()
        if job := await self._consumer._take():
            current.append(job)
        return QueueMessage._wrap(self._loop, current)

    def ack_batch(self, jobs: Iterable[QueueMessage], *, wait: bool = True) -> None:
        """Ack the jobs that you have not settled, and wait for the broker's confirmation.

        With wait=False, the acks are sent in the background, and a failure goes to on_error.
        """
        listed = list(jobs)
        if not all(issubclass(kind, QueueMessage) for kind in set(map(type, listed))):
            raise TypeError("ack_batch takes the jobs that a queue consumer returned")
        inner = [job._inner for job in listed]
        if wait:
            self._loop.wait(lambda: self._consumer.ack_batch(inner))
        else:
            _ack_in_background(self._loop, self._consumer, inner)

    def batches(self, batch_size: int) -> Iterator[list[QueueMessage]]:
        """Iterate over the batches of poll_batch.

        If a job is unsettled at the next iteration, it is nacked, and the loop raises Unfinished.
        If the loop exits early, the unsettled jobs are retried.
        """
        with self._in_loop() as current:
            while jobs := self._loop.wait(partial(self._next_batch, current, batch_size)):
                yield jobs

    def __iter__(self) -> Iterator[QueueMessage]:
        """Iterate over jobs. If one is unsettled at the next iteration, that raises Unfinished."""
        with self._in_loop() as current:
            while jobs := self._loop.wait(partial(self._next_job, current)):
                yield jobs[0]

    @contextmanager
    def _in_loop(self) -> Iterator[list[pulsemq.QueueMessage]]:
        """Let close see that this thread is in a loop, and finish that close when the loop ends."""
        thread = threading.get_ident()
        self._looping.append(thread)
        current: list[pulsemq.QueueMessage] = []
        self._consumer._running[thread] = current
        try:
            yield current
        except BaseException:
            self._loop.post(partial(self._consumer._abandon, current, None))
            raise
        finally:
            self._looping.remove(thread)
            self._consumer._running.pop(thread, None)
        if thread in self._closers:
            super().close()

    def __exit__(self, *_: object) -> None:
        self._loop.post(
            partial(self._consumer._before_close, threading.get_ident(), sys.exception())
        )
        super().close()

    def close(self, timeout: float = 30.0) -> None:
        """Release prefetched jobs, wait for the running ones to finish, and leave the group.

        If this thread is in a loop over the consumer, as a signal handler may be, close waits only
        until the acks so far are stored. The running jobs can still be settled, and the end of the
        loop finishes the close. The same applies to a signal handler that has interrupted a thread
        that polls. There, the first poll after the last job is settled finishes the close.
        """
        if self._loop.ended:
            return
        self._loop.post(partial(self._consumer._before_close, None, sys.exception()))
        interrupted = self._main_thread_polls and in_signal_handler()
        if interrupted or threading.get_ident() in self._looping:
            self._closers.add(threading.get_ident())
            self._loop.wait(partial(self._consumer._close_without_waiting_for_jobs, timeout))
        else:
            super().close(timeout)


class Transaction(_Blocking):
    """The blocking version of pulsemq.Transaction. Use it as `with client.transaction() as tx`."""

    _inner: pulsemq.Transaction

    send = _blocking(pulsemq.Transaction.send)

    @overload
    def ack(self, item: QueueMessage, /) -> None: ...

    @overload
    def ack(self, item: Record, consumer: GroupConsumer, /) -> None: ...

    def ack(self, item: QueueMessage | Record, consumer: GroupConsumer | None = None, /) -> None:
        """Ack a job, or a record and the consumer that delivered it, if the transaction commits."""
        inner = [a._inner if isinstance(a, _Blocking) else a for a in (item, consumer)]
        self._loop.call(lambda: self._inner._ack(*inner))

    def __enter__(self) -> Self:
        self._loop.wait(self._inner.__aenter__)
        return self

    def __exit__(self, kind: object, raised: BaseException | None, trace: object) -> None:
        try:
            self._loop.wait(lambda: self._inner.__aexit__(kind, raised, trace))
        except Closed as e:  # the client's thread has ended
            if raised is None:
                raise self._inner._failure(e) from e


class Scheduler(_Blocking):
    """The blocking version of pulsemq.Scheduler."""

    cancel_by_key = _blocking(pulsemq.Scheduler.cancel_by_key)
    cancel_by_id = _blocking(pulsemq.Scheduler.cancel_by_id)
    describe = _blocking(pulsemq.Scheduler.describe)
    set_schedule = _blocking(pulsemq.Scheduler.set_schedule)
    delete_schedule = _blocking(pulsemq.Scheduler.delete_schedule)


class Admin(_Blocking):
    """The blocking version of pulsemq.Admin."""

    create_topic = _blocking(pulsemq.Admin.create_topic)
    create_queue = _blocking(pulsemq.Admin.create_queue)
    alter_topic = _blocking(pulsemq.Admin.alter_topic)
    delete_topic = _blocking(pulsemq.Admin.delete_topic)
    describe_topic = _blocking(pulsemq.Admin.describe_topic)
    topics = _blocking(pulsemq.Admin.topics)
    offsets = _blocking(pulsemq.Admin.offsets)
    delete_records = _blocking(pulsemq.Admin.delete_records)
    groups = _blocking(pulsemq.Admin.groups)
    describe_group = _blocking(pulsemq.Admin.describe_group)
    group_offsets = _blocking(pulsemq.Admin.group_offsets)
    describe_queue = _blocking(pulsemq.Admin.describe_queue)
    find_job = _blocking(pulsemq.Admin.find_job)
    describe_dead_letters = _blocking(pulsemq.Admin.describe_dead_letters)
    replay_dead_letter = _blocking(pulsemq.Admin.replay_dead_letter)
    discard_dead_letter = _blocking(pulsemq.Admin.discard_dead_letter)
    seek_group = _blocking(pulsemq.Admin.seek_group)
    delete_group = _blocking(pulsemq.Admin.delete_group)
    alter_queue = _blocking(pulsemq.Admin.alter_queue)
    pause_queue = _blocking(pulsemq.Admin.pause_queue)
    resume_queue = _blocking(pulsemq.Admin.resume_queue)
    queue_config = _blocking(pulsemq.Admin.queue_config)

    def scheduler(self, topic: str) -> Scheduler:
        """Return the API for a topic's delayed messages and recurring schedules."""
        return Scheduler(self._loop, self._inner.scheduler(topic))


def _on_thread(callback: Callback | None) -> Callback | None:
    if callback is None:
        return None

    async def call(partitions: list[tuple[str, int]]) -> None:
        if inspect.iscoroutine(result := await asyncio.to_thread(callback, partitions)):
            result.close()
            raise TypeError("the callback is async; use the asyncio client, pulsemq.connect")

    return call


class Client(_Closing):
    """The blocking version of pulsemq.Client. Its methods take the same options."""

    admin: Admin = object.__new__(Admin)  # a placeholder that create_autospec can inspect
    """Manages topics and groups."""

    def __init__(self, loop: Loop, client: pulsemq.Client) -> None:
        super().__init__(loop, client)
        self._client = client
        self.admin = Admin(loop, client.admin)
        _open[self] = os.getpid()
        _register_exit_flush(os.getpid())

    async def _drain(self) -> None:
        """Finish the closes that a signal handler has begun, and wait for the buffered messages."""
        for user in list(self._client._cluster.users):
            if isinstance(user, pulsemq.GroupConsumer) and user._ending:
                await user.close(0)
            elif isinstance(user, pulsemq.QueueConsumer) and user._ending:
                await user._close_at_exit()
        await asyncio.gather(*(producer._drain() for producer in self._client._producers()))

    @overload
    def producer(self, **options: Unpack[ProducerOptions]) -> Producer: ...

    @overload
    def producer(self, topic: str, **options: Unpack[ProducerOptions]) -> TypedProducer[Any]: ...

    @overload
    def producer[T](
        self, topic: str, kind: type[T] | Serializer[T], **options: Unpack[ProducerOptions]
    ) -> TypedProducer[T]: ...

    def producer(
        self, topic: str | None = None, kind: Any = object, **options: Unpack[ProducerOptions]
    ) -> Producer | TypedProducer[Any]:
        """Create a producer. With a topic, it sends objects as JSON or with a serializer."""
        require_producer_topic(topic, kind)
        producer = Producer(self._loop, self._loop.call(lambda: self._client.producer(**options)))
        return producer if topic is None else TypedProducer(producer, topic, serializer_for(kind))

    def transaction(self, *, timeout: float | None = None) -> Transaction:
        """Create a transaction for a with block. It commits when the block ends."""
        return Transaction(self._loop, self._client.transaction(timeout=timeout))

    def requester(self, reply_topic: str) -> Requester:
        """Create a requester. Any number of requesters can share a reply topic."""
        return Requester(self._loop, self._loop.call(lambda: self._client.requester(reply_topic)))

    def consumer(self, *topics: str, **options: Unpack[ConsumerOptions]) -> Consumer:
        made = self._loop.call(lambda: self._client.consumer(*topics, **options))
        return Consumer(self._loop, made)

    def group_consumer(
        self, group: str, *topics: str, **options: Unpack[GroupOptions]
    ) -> GroupConsumer:
        options["on_assigned"] = _on_thread(options.get("on_assigned"))
        options["on_revoked"] = _on_thread(options.get("on_revoked"))
        options["on_lost"] = _on_thread(options.get("on_lost"))
        made = self._loop.call(lambda: self._client.group_consumer(group, *topics, **options))
        return GroupConsumer(self._loop, made)

    def queue_consumer(
        self, group: str, *topics: str, **options: Unpack[QueueOptions]
    ) -> QueueConsumer:
        if on_error := options.get("on_error"):
            options["on_error"] = lambda e: self._loop.callbacks.add(partial(on_error, e))
        made = self._loop.call(lambda: self._client.queue_consumer(group, *topics, **options))
        return QueueConsumer(self._loop, made)

    def __exit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        self._loop.post(partial(self._client._before_close, threading.get_ident(), sys.exception()))
        with keeping(raised):
            self.close()

    def close(self, timeout: float = 30.0) -> None:
        """Close all producers, consumers and connections. It is safe to call this twice.

        Raises SendsFailed as pulsemq.Client.close does.
        """
        self._loop.post(partial(self._client._before_close, None, sys.exception()))
        try:
            super().close(timeout)
        except SendsFailed:
            self._end(timeout)
            raise
        self._end(timeout)

    def _end(self, timeout: float) -> None:
        self._loop.end(timeout)
        _open.pop(self, None)


_open: dict[Client, int] = {}  # the process that connected each open client


def _flush_at_exit() -> None:
    """Wait for buffered messages. Clients stay open for exit handlers that run later."""
    failures = []
    for client, process in list(_open.items()):
        if process == os.getpid() and not client._loop.ended:
            client._loop.wait(client._drain)
            client._loop.callbacks.wait(30)
            if failed := client._loop.call(client._client._cluster.unreported.peek):
                failures.append(failed)
    raise_together(failures)


@cache
def _register_exit_flush(_process: int) -> None:
    """Register once in each process, because a multiprocessing child drops its parent's hooks."""
    atexit.register(_flush_at_exit)


_register_exit_flush(os.getpid())  # exit handlers that are registered later run before the flush


def connect(brokers: str, **options: Unpack[ConnectOptions]) -> Client:
    """Connect to a cluster. The options are those of pulsemq.connect."""
    if callable(token := options.get("token")):  # it may wait for its issuer
        options["token"] = BlockingToken(token)
    loop = Loop()
    try:
        return Client(loop, loop.wait(lambda: pulsemq.connect(brokers, **options)))
    except BaseException:
        loop.end()
        raise
