"""Work queues, in which each job goes to one worker and is acked individually."""

import asyncio
import sys
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractContextManager, ExitStack, nullcontext
from functools import partial
from time import monotonic
from typing import Any, Literal, overload

from pulsemq._arguments import reject_generator, require_batch_size
from pulsemq._cluster import Cluster, Place
from pulsemq._connection import Connection
from pulsemq._handle_timeout import HandleTimeout, Running
from pulsemq._handler_call import HandlerCall, current_call
from pulsemq._job_sends import JobSends
from pulsemq._leasing import LeasedPartition, Leasing, ack_unsettled, give_back
from pulsemq._lost_leases import LostLeases
from pulsemq._member import CLOSE_LEAST, Member, time_to_close
from pulsemq._pace import Pace
from pulsemq._protocol.describe_queue_config import (
    DescribeQueueConfigRequest,
    DescribeQueueConfigResponse,
)
from pulsemq._protocol.describe_topic import DescribeTopicRequest, DescribeTopicResponse
from pulsemq._protocol.join_group import GroupKind
from pulsemq._protocol.settle import Settlement
from pulsemq._reason import reason_for
from pulsemq._recovery import Recovery
from pulsemq._tasks import Closing, Signal, log, spawn, supervise, within
from pulsemq.errors import Code, Error, Undecodable, Unfinished
from pulsemq.interceptor import notify_received
from pulsemq.options import Start, require_positive, require_start
from pulsemq.queue_message import QueueMessage

_TICK = 0.025

# A worker that always finds a job lets the event loop run after this many seconds.
_TURN_MAX = 0.002

# How many seconds a job waits for a worker that can decode it.
_UNDECODABLE_SNOOZE = 60

# Up to this many jobs that only wait for their handlers' sends don't count toward the prefetch.
_SENDING_MAX = 256

_NO_CONTEXT = nullcontext()

_ADD_ACK = "Add job.ack(wait=False) after your work, or use a handler"
_ADD_ACK_BATCH = "Add worker.ack_batch(jobs, wait=False) after your work, or use a batch handler"


class QueueConsumer(Closing):
    """A worker in a queue group. Use handle, poll or `async for message in consumer`.

    A loop must settle each job before it asks for the next one. For many jobs at a time, use
    handle_batches, poll_batch or batches.
    """

    def __init__(
        self,
        cluster: Cluster,
        group: str,
        topics: tuple[str, ...],
        *,
        pattern: str = "",
        instance: str = "",
        session_timeout: float = 30.0,
        start: Start = "earliest",
        concurrency: int = 1,
        prefetch: int = 0,
        ack_timeout: float = 0,
        handle_timeout: float = 3600.0,
        on_error: Callable[[Error], None] = lambda e: log.warning("queue consumer: %s", e),
    ) -> None:
        cluster.check()
        require_start(start)
        require_positive(concurrency=concurrency, handle_timeout=handle_timeout)
        require_positive(prefetch=prefetch or 1, ack_timeout=ack_timeout or 1)
        self._member = Member(
            cluster, self, group, GroupKind.QUEUE, topics, pattern, instance, session_timeout, 60
        )
        self._cluster, self._group, self._start, self._on_error = cluster, group, start, on_error
        self._concurrency, self._prefetch = concurrency, prefetch
        self._ack_timeout_ms, self._handle_timeout = round(ack_timeout * 1000), handle_timeout
        self._partitions: dict[LeasedPartition, None] = {}
        self._active: dict[LeasedPartition, None] = {}  # those with jobs or outcomes, or stopping
        # The partitions of each entry of _subscriptions.
        self._subscribed: defaultdict[tuple[int, str], set[LeasedPartition]] = defaultdict(set)
        self._subscriptions: dict[tuple[int, str], Leasing] = {}  # by node and member id
        # These outlast a membership, so that rejoining doesn't raise the same errors again.
        self._recoveries: dict[Place, Recovery] = {}
        self._received_ends: dict[Place, int] = {}  # after the highest offset ever delivered
        self._waits_out: Callable[[Error], bool] = cluster.is_outage  # these go to on_error
        self._handling_failed = False  # an error has ended handle, and no poll has followed
        self._prefetched: deque[QueueMessage] = deque()
        self._stale = False  # some prefetched jobs have been released or lost
        self._errors: deque[Error] = deque()  # to be raised once each
        self._failure: Exception | None = None  # to be raised from now on
        self._arrived, self._idle = Signal(), Signal()
        self._pace = Pace(concurrency)
        self._batch_size = 1  # of the latest poll
        self._running: dict[object, list[QueueMessage]] = {}  # by a loop's task or thread ID
        self._handlers: set[asyncio.Task[None]] = (
            set()
        )  # handle's tasks, unless close canceled them
        self._closers: Running = {}  # the loops and handlers that called close, with their jobs
        self._lost_leases, self._timeouts = LostLeases(group), HandleTimeout(group)
        self._closed_by_exception = False
        # The background acks of other threads. Every read and every tick sends them.
        self._acks: deque[QueueMessage] = deque()
        self._sending = JobSends(self)
        self._granting = False
        self._refill_at = 0  # ask for more jobs when no more than this many are ready
        self._turn_ends = 0.0
        self._ticker: asyncio.Task[None] | None = None
        self._ending: asyncio.Task[None] | None = None
        self._exiting = False  # the interpreter is exiting, so no more jobs will be settled
        cluster.users.add(self)

    @property
    def _ready(self) -> deque[QueueMessage]:
        """The jobs that wait for the application."""
        if self._stale:
            self._prefetched = deque(m for m in self._prefetched if not (m.settled or m.lost))
            self._stale = False
        return self._prefetched

    async def poll(self) -> QueueMessage | None:
        """Wait for a job, which you must then settle. Return None if the consumer is closed."""
        if monotonic() >= self._turn_ends:
            await self._end_turn()
        return await self._take()

    async def poll_batch(self, batch_size: int) -> list[QueueMessage]:
        """Wait for a job, and return up to batch_size jobs, which you must then settle.

        This doesn't wait for a batch to fill. A retry or a final attempt is returned alone, so that
        a bad job cannot use up the attempts of others. The list is empty if the consumer is closed.
        """
        if monotonic() >= self._turn_ends:
            await self._end_turn()
        return await self._take_batch(batch_size)

    async def _end_turn(self) -> None:
        await asyncio.sleep(0)  # for outcomes and heartbeats, if the application never waits
        self._turn_ends = monotonic() + _TURN_MAX

    async def _take_batch(self, batch_size: int) -> list[QueueMessage]:
        require_batch_size(batch_size)
        first = await self._take(batch_size)
        if first is None:
            return []
        if first.attempt > 1 or first.last:
            return [first]
        jobs, ready, now = [first], self._ready, first._begun
        for _ in range(min(batch_size - 1, len(ready))):
            job = ready.popleft()
            if job.attempt > 1 or job.last:
                ready.appendleft(job)
                break
            job._begun = now
            jobs.append(job)
        if interceptors := self._cluster.settings.interceptors:
            for job in jobs[1:]:
                notify_received(interceptors, job.record, self._group)
        return jobs

    async def _take(self, batch_size: int = 1) -> QueueMessage | None:
        if self._handling_failed:  # the other partitions' reports of that fault are outdated
            self._errors = deque(e for e in self._errors if not e.temporary)
        self._batch_size, self._handling_failed = batch_size, False
        if self._acks:
            self._apply_acks()
        while not self._ending:
            self._cluster.check()
            if not self._ticker:
                self._member.start(self._start)
                self._ticker = supervise(self._tick(), self._member.fail)
            if self._errors:
                raise self._errors.popleft()
            if self._failure:
                raise self._failure
            if ready := self._ready if self._stale else self._prefetched:  # saves a call per job
                message = ready.popleft()
                message._begun = self._pace.progress_at = monotonic()
                if interceptors := self._cluster.settings.interceptors:
                    notify_received(interceptors, message.record, self._group)
                return message
            if len(self._subscriptions) > 1:
                self._grant_soon()  # a waiting poll can end the sharing of credit
            await self._arrived.wait()
        return None

    async def __aiter__(self) -> AsyncIterator[QueueMessage]:
        """Iterate over jobs. If one is unsettled at the next iteration, that raises Unfinished.

        If the loop exits early, its current job is redelivered. That counts as a failed attempt
        unless the loop's task was canceled.
        """
        task = asyncio.current_task()
        while message := await (self._take() if monotonic() < self._turn_ends else self.poll()):
            self._running[task] = [message]
            try:
                yield message
                if not message.settled:
                    self._require_settled([message], batch=False)
            except BaseException:
                self._abandon([message], task)
                raise
            finally:
                self._running.pop(task, None)
        await self._confirm_after_close(task)

    async def batches(self, batch_size: int) -> AsyncIterator[list[QueueMessage]]:
        """Iterate over the batches of poll_batch.

        If a job is unsettled at the next iteration, it is nacked, and the loop raises Unfinished.
        If the loop exits early, the unsettled jobs are redelivered.
        That counts as a failed attempt unless the loop's task was canceled.
        """
        task = asyncio.current_task()
        while jobs := await self.poll_batch(batch_size):
            self._running[task] = jobs
            try:
                yield jobs.copy()  # the application may change its list
                self._require_settled(jobs, batch=True)
            except BaseException:
                self._abandon(jobs, task)
                raise
            finally:
                self._running.pop(task, None)
        await self._confirm_after_close(task)

    def _require_settled(self, jobs: list[QueueMessage], *, batch: bool) -> None:
        """End a loop's iteration. Nack its unsettled jobs, and raise Unfinished for them."""
        self._apply_acks()
        error = None
        for job in [job for job in jobs if not job.settled]:
            if job._transaction or job._uncommitted:  # this nacks it unless the transaction commits
                job.ack(wait=False)
            elif job.lost:
                job._settle(Settlement.NACK, lambda _: None, 0, "the worker lost the job's lease")
            else:
                advice = _ADD_ACK_BATCH if batch else _ADD_ACK
                unfinished = Unfinished(*job.record[:3], "before the next iteration", advice)
                job._settle(Settlement.NACK, self._report, 0, str(unfinished))
                error = error or unfinished
        if error:
            raise error

    async def _confirm_after_close(self, task: object) -> None:
        """Wait for the outcomes of a loop that called close, because that close couldn't."""
        if settlers := {job._source.settler for job in self._closers.pop(task, [])}:
            await within(CLOSE_LEAST, self._idle.until(lambda: not any(s.busy for s in settlers)))

    @overload
    def ack_batch(
        self, jobs: Iterable[QueueMessage], *, wait: Literal[True] = True
    ) -> asyncio.Future[None]: ...

    @overload
    def ack_batch(self, jobs: Iterable[QueueMessage], *, wait: Literal[False]) -> None: ...

    def ack_batch(
        self, jobs: Iterable[QueueMessage], *, wait: bool = True
    ) -> asyncio.Future[None] | None:
        """Ack the jobs that you have not settled or passed to a transaction.

        This takes effect without being awaited. Await it to wait for the broker's confirmation.
        If that raises LEASE_LOST, the jobs that were still leased have been acked anyway.
        With wait=False, there is no result, and a failure goes to on_error.
        """
        listed = list(jobs)
        if not all(issubclass(kind, QueueMessage) for kind in set(map(type, listed))):
            raise TypeError("ack_batch takes the jobs that a queue consumer returned")
        if not wait:
            self._ack(listed)
            return None
        answer: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        errors: list[Error | None] = []

        def done(error: Error | None) -> None:
            errors.append(error)
            if len(errors) < ranges or answer.done():
                return
            if failures := [e for e in errors if e]:
                # Any other error comes before LEASE_LOST, which implies that the other acks worked.
                # An ack that may have been stored comes before one that is known to be lost.
                failures.sort(key=lambda e: (e.code == Code.LEASE_LOST, not e.maybe_settled))
                answer.set_exception(failures[0])
            else:
                answer.set_result(None)

        if not (ranges := ack_unsettled(listed, done)):
            answer.set_result(None)
        return answer

    def _ack(self, jobs: list[QueueMessage]) -> None:
        ack_unsettled(jobs, self._report, deferrable=True)

    def _apply_acks(self) -> None:
        if queued := self._acks:
            self._ack([queued.popleft() for _ in range(len(queued))])

    def _abandon(self, jobs: list[QueueMessage], task: asyncio.Task[Any] | None) -> None:
        self._apply_acks()
        for job in jobs:
            if task and task.cancelling():
                job._settle(Settlement.RELEASE, self._report)
            else:
                job._settle(Settlement.NACK, self._report, 0, "the worker exited its loop")

    async def handle(self, handler: Callable[[QueueMessage], object]) -> None:
        """Call a handler for each job, up to concurrency at a time, until the consumer is closed.

        Unless the handler settles the job itself, the job is acked when the handler has returned
        and its sends are stored. It is retried if the handler raises, or if one of its sends fails
        unobserved. Canceling this call releases the running jobs without counting an attempt.

        A handler that is not async runs on the event loop, so it must not block. A handler fails if
        it returns a generator, or a coroutine or future that it hasn't awaited.

        After handle_timeout, a job's lease is no longer renewed. If the job is still unsettled when
        that lease ends, its handler is canceled and its attempt fails.

        After a broker's error, this waits for the running handlers and raises the error. The worker
        leaves its group. If the error is temporary, call this again to continue.
        """
        reject_generator(handler)
        await self._handle(self._take, handler)

    async def handle_batches(
        self, handler: Callable[[list[QueueMessage]], object], batch_size: int
    ) -> None:
        """Like handle, but call the handler with the batches of poll_batch.

        The jobs that the handler has not settled are acked when it returns. If it raises, they are
        retried one at a time. Up to concurrency batches run at the same time, and one more is
        prefetched. For slow jobs, choose a small size, so that other workers get their share. A
        crash costs every unacked job an attempt, including the prefetched ones.
        """
        reject_generator(handler)
        await self._handle(partial(self._take_batch, batch_size), lambda jobs: handler(jobs.copy()))

    async def _handle[Work: (QueueMessage, list[QueueMessage])](
        self, take: Callable[[], Awaitable[Work | None]], handler: Callable[[Work], object]
    ) -> None:
        failed = False

        async def work() -> None:
            task = asyncio.current_task()
            while not failed:
                if monotonic() >= self._turn_ends:
                    await self._end_turn()
                if not (taken := await take()):
                    break
                jobs = self._running[task] = taken if isinstance(taken, list) else [taken]
                try:
                    await self._call(handler, taken, jobs, task)
                except BaseException as e:
                    self._abandon(jobs, task)
                    if isinstance(e, asyncio.CancelledError) and task not in self._handlers:
                        return
                    raise
                finally:
                    self._running.pop(task, None)
            await self._confirm_after_close(task)

        workers = [spawn(work()) for _ in range(self._concurrency)]
        self._handlers.update(workers)
        try:
            await asyncio.gather(*workers)
            await self._sending.wait()
        except Error:
            failed = True
            for worker in workers:
                if worker not in self._running:
                    worker.cancel()
            await asyncio.gather(*workers, return_exceptions=True)
            await self._sending.wait()
            self._handling_failed = True
            raise
        finally:
            self._handlers.difference_update(workers)
            for worker in workers:
                worker.cancel()

    async def _call[Work](
        self,
        handler: Callable[[Work], object],
        taken: Work,
        jobs: list[QueueMessage],
        task: asyncio.Task[None] | None,
    ) -> None:
        timeouts, call = self._timeouts, HandlerCall()
        current_call.set(call)
        try:
            with self._processing(jobs):
                try:
                    result = handler(taken)
                    if result is not None and (remainder := call.start(result, task)):
                        timeouts.handlers[task] = jobs
                        try:
                            await remainder
                        finally:
                            del timeouts.handlers[task]
                            if task in timeouts.canceled:
                                timeouts.end_canceled_call(task)
                finally:
                    call.end()
        except (Exception, asyncio.CancelledError) as e:
            # A CancelledError can also come from a subtask that the handler awaited.
            if isinstance(e, asyncio.CancelledError) and task and task.cancelling():
                raise
            log.warning("the handler of group %r raised an exception", self._group, exc_info=True)
            await self._fail(call, jobs, e)
        else:
            self._returned(call, jobs)

    def _returned(self, call: HandlerCall, jobs: list[QueueMessage]) -> None:
        """Ack the jobs of a successful call, as soon as its sends are stored."""
        if call.sends:
            self._sending.add(call, jobs)
            self._grant_soon()
        elif len(jobs) == 1:
            jobs[0]._settle(Settlement.ACK, self._report, 0, "", True)
        else:
            self._ack(jobs)

    def _processing(self, jobs: list[QueueMessage]) -> AbstractContextManager[Any]:
        """Enter the interceptors' contexts for one call of a handler."""
        if not (interceptors := self._cluster.settings.interceptors):
            return _NO_CONTEXT
        records = [job.record for job in jobs]
        with ExitStack() as stack:
            for interceptor in interceptors:
                if hasattr(interceptor, "on_process"):  # it need not be a subclass
                    stack.enter_context(interceptor.on_process(records, self._group))
            return stack.pop_all()

    async def _fail(
        self, call: HandlerCall, jobs: list[QueueMessage], error: BaseException
    ) -> None:
        """Nack jobs, unless the group would then skip a job that it cannot decode."""
        reason = reason_for(error)
        self._sending.forget(call, jobs)
        for job in jobs:
            if job._transaction:  # one that outlasts the handler's call
                job._transaction._decline(job)
            undecodable = job.last and isinstance(error, Undecodable)
            if undecodable and not await self._has_dead_letter_topic(job.record.topic):
                log.warning("%s; snoozing the job, because it cannot be dead-lettered", error)
                job._settle(Settlement.RELEASE, self._report, _UNDECODABLE_SNOOZE)
            else:
                job._settle(Settlement.NACK, self._report, 0, reason)

    async def _has_dead_letter_topic(self, topic: str) -> bool:
        try:
            live = await self._cluster.any()
            request = DescribeQueueConfigRequest(self._group)
            for c in (await live.ask(request, DescribeQueueConfigResponse)).configs:
                if c.key == "dead.letter.topic" and c.value not in ("@topic", topic):
                    return bool(c.value)
            found = await live.ask(DescribeTopicRequest(topic, bytes(16)), DescribeTopicResponse)
        except Error:
            return False
        return any(c.key == "dead.letter.topic" and c.value for c in found.configs)

    def _report(self, error: Error | None) -> None:
        if error:
            asyncio.get_running_loop().call_soon(self._on_error, error)

    def _raise_later(self, error: Error) -> None:
        self._errors.append(error)
        self._arrived.notify()

    def _interrupted(self, error: Error) -> None:
        if self._waits_out(error):
            self._report(error)
        else:
            self._raise_later(error)

    def _stuck(self) -> str | None:
        stuck = self._handling_failed and not self._arrived.waiting and not self._running
        return "an error has ended its handler loop" if stuck else None

    async def _apply(self, given: dict[Place, int]) -> None:
        if given:
            self._recoveries = {p: r for p, r in self._recoveries.items() if p in given}
        for p in self._partitions:
            if given.get(p.place) != p.owner_epoch:
                p.stop()
        if not self._ending:
            new = given.keys() - {p.place for p in self._partitions if not p.stopped}
            earlier: dict[Place, list[LeasedPartition]] = {place: [] for place in new}
            for p in self._partitions:
                if p.place in new:
                    earlier[p.place].append(p)
            for place in new:
                self._partitions[LeasedPartition(self, place, given[place], earlier[place])] = None

    async def _lose_all(self, failure: Exception | None) -> None:
        await self._apply({})
        self._failure = failure
        self._arrived.notify()

    def _subscribe(self, p: LeasedPartition, live: Connection) -> Leasing:
        found = self._subscriptions.get((live.hello.node_id, p.member))
        if not found or found.broken or found.unknown:
            if found:
                found.live.listeners.pop(found.id, None)
            found = Leasing(live, self._group, p.member, self._pace)
            self._subscriptions[found.key] = found
        self._unsubscribe(p)
        self._subscribed[found.key].add(p)
        p.subscription = found
        return found

    def _unsubscribe(self, p: LeasedPartition) -> None:
        if p.subscription and (subscribed := self._subscribed.get(p.subscription.key)):
            subscribed.discard(p)

    def _grant_soon(self) -> None:
        # Credit goes in portions: not while more than half of it still waits here.
        if not self._granting and len(self._ready) <= self._refill_at:
            self._granting = True
            asyncio.get_running_loop().call_soon(self._grant)

    def _wanted(self) -> int:
        ahead = self._pace.prefetch()
        if self._batch_size > 1:  # the next batch fills while the handler runs
            ahead = max(ahead, self._batch_size)
        ahead += min(self._sending.jobs, max(_SENDING_MAX, self._batch_size))
        usual = self._prefetch or self._concurrency * self._batch_size + ahead
        if not (overdue := len(self._timeouts.overdue)):
            return usual
        if overdue >= self._concurrency and not self._arrived.waiting:
            return 0
        return max(usual - overdue * self._batch_size, 1)

    def _grant(self) -> None:
        self._granting, self._refill_at = False, self._wanted() // 2
        self._active = {p: None for p in self._active if p.busy or p.stopped}
        shared = self._shared_room()
        if shared is not None and shared < 0:
            self._decline(-shared)
        for key, subscription in list(self._subscriptions.items()):
            subscribed = self._subscribed[key]
            active = [p for p in self._active if p in subscribed]
            room = self._wanted() - sum(len(p.held) for p in active)
            if not subscribed:
                if not self._ending:  # _end closes it, and waits for the response
                    del self._subscribed[key]
                    self._subscriptions.pop(key).close(release=True)
            elif shared is None and room < 0 and self._hoarding(-room):
                # It has become slow, and others may be idle.
                held = {m for p in active for m in p.held}
                give_back([m for m in self._ready if m in held][room:])
            elif not any(p.attaching for p in active) and any(
                p.attached and not p.stopped for p in subscribed
            ):
                if shared is None:
                    subscription.grant(room)
                elif shared > 0 and self._pace.may_grant(key[0], monotonic()):
                    subscription.grant(min(room, shared))

    def _shared_room(self) -> int | None:
        """Return the room for the jobs of all brokers together, or None if each has its own."""
        subscriptions = self._subscriptions.values()
        if len(subscriptions) < 2 or self._prefetch > self._concurrency or self._pace.prefetch():
            return None
        limit = self._concurrency if self._prefetch else self._wanted()
        room = limit - sum(len(p.held) for p in self._active)
        # A full worker that still polls wants more jobs than its concurrency.
        return None if room <= 0 and self._arrived.waiting > len(self._ready) else room

    def _decline(self, surplus: int) -> None:
        """Decline the newest waiting jobs, unless they are likely to start soon."""
        ready, now = self._ready, monotonic()

        def confirmed(node: int, error: Error | None) -> None:
            if not error:
                self._pace.confirmed(node, monotonic() - now)

        if ready and self._pace.should_decline(ready[0]._arrived_at, now):
            for job in list(ready)[-surplus:]:
                if subscription := job._source.subscription:
                    self._pace.declined(subscription.key[0], now)
                    job._settle(Settlement.DECLINE, partial(confirmed, subscription.key[0]))

    def _hoarding(self, excess: int) -> bool:
        ready = self._ready
        return bool(ready) and self._pace.hoarding(excess, ready[0]._arrived_at, monotonic())

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(_TICK)
            self._apply_acks()
            self._timeouts.tick(self._running, monotonic(), self._handle_timeout)
            for p in list(self._active):
                if p.stopped and not p.busy:
                    del self._active[p]
                    self._partitions.pop(p, None)
                    self._unsubscribe(p)
                else:
                    p.tick(monotonic())
            if ready := self._ready:
                self._pace.waiting(ready[0]._arrived_at, monotonic())
            self._grant()
            self._idle.notify()

    async def close(self, timeout: float = 30.0) -> None:
        """Release prefetched jobs, wait for the running ones to finish, and leave the group.

        A job that is still in a handler or loop at the timeout is released without counting an
        attempt. The attempt counts for a job from poll, or if an exception causes the close.
        Handlers that are still running are canceled, and handle returns.

        If you call this from a loop or handler, settle its job first. Otherwise this waits for the
        whole timeout.
        """
        task = asyncio.current_task()
        if jobs := self._running.get(task):
            self._closers[task] = jobs
        self._before_close(task, sys.exception())
        await asyncio.shield(self._begin_closing(timeout))

    def _before_close(self, caller: object, raised: BaseException | None) -> None:
        """Record that the loop of the closing task or thread is no longer running.

        If the application keeps a loop's generator in a variable, the generator is not told that
        the loop has exited.
        """
        jobs = self._running.pop(caller, [])
        if isinstance(raised, Exception):
            self._closed_by_exception = True
            self._abandon(jobs, None)
        elif isinstance(caller, asyncio.Task) and caller.cancelling():
            self._abandon(jobs, caller)

    def _begin_closing(self, timeout: float, *, release: bool = False) -> asyncio.Task[None]:
        """With release, even jobs from poll are released if they outlast the timeout."""
        self._ending = self._ending or spawn(self._end(monotonic() + timeout, release))
        return self._ending

    async def _close_without_waiting_for_jobs(self, timeout: float = 30.0) -> None:
        """Close for a caller whose own thread may have to settle jobs.

        If any job is running, this only begins the close, and waits for the outcomes so far.
        """
        ending = self._begin_closing(timeout)
        self._apply_acks()
        await self._apply({})
        if any(job._begun is not None for p in self._partitions for job in p.held):
            await self._idle.until(lambda: not any(p.settler.busy for p in self._partitions))
        else:
            await asyncio.shield(ending)

    async def _close_at_exit(self) -> None:
        self._exiting = True
        self._idle.notify()
        await self.close(0)

    def _release_running(self) -> None:
        running = [message for p in self._partitions for message in p.held]
        for message in running:
            message._settle(Settlement.RELEASE, self._report)
        if running:
            log.warning("group %r released %d unfinished jobs", self._group, len(running))

    def _stop_waiting(self) -> None:
        """Report the unfinished jobs, and cancel their handlers so that none runs twice at once."""
        continuing = {job for jobs in self._closers.values() for job in jobs}
        for job in (job for p in self._partitions for job in p.held if job._begun is not None):
            if job not in continuing:
                self._lost_leases.add(job, "the worker was closed before the job finished")
        for task in list(self._handlers):
            jobs = self._running.get(task, [])
            if not all(job.settled for job in jobs):
                self._handlers.remove(task)
                task.cancel()
                self._abandon(jobs, None if self._closed_by_exception else task)

    async def _end(self, deadline: float, release: bool) -> None:
        self._apply_acks()
        await self._lose_all(None)
        # Leases that are still in transit have to arrive before they can be released.
        if removals := [p.settler.after for p in self._partitions if p.settler.after]:
            await asyncio.wait(removals, timeout=CLOSE_LEAST)
        worked = self._idle.until(
            lambda: self._exiting or not any(p.held for p in self._partitions)
        )
        await within(deadline - monotonic(), worked)
        self._apply_acks()
        self._sending.release()
        if release:
            self._release_running()
        else:
            self._stop_waiting()
        told = self._idle.until(lambda: not any(p.settler.busy for p in self._partitions))
        await within(time_to_close(deadline), told)
        if unconfirmed := sum(p.settler.unconfirmed for p in self._partitions):
            log.warning(
                "the worker has closed before the broker confirmed its acks or nacks; "
                "those jobs may run again (group %r, jobs: %d)",
                self._group,
                unconfirmed,
            )
        if self._ticker:
            self._ticker.cancel()
        # The broker releases the jobs that are running or in transit. Any other unsettled job may
        # have raised the exception that is closing the worker, so its attempt must count.
        loops = [] if self._closed_by_exception else list(self._running.values())
        running = {job for jobs in loops for job in jobs}
        unfinished = {p.subscription for p in self._partitions if not running.issuperset(p.held)}
        closings = [s.close(release=s not in unfinished) for s in self._subscriptions.values()]
        self._partitions.clear()
        self._active.clear()
        self._subscribed.clear()
        self._subscriptions.clear()
        self._idle.notify()
        await within(CLOSE_LEAST, asyncio.gather(*closings, return_exceptions=True))
        await self._member.close(deadline)
        self._cluster.users.discard(self)
