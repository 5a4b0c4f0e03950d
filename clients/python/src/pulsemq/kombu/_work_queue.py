"""Queues that workers share. Each is a topic and a queue group of the same name."""

import asyncio
import math
from collections.abc import Callable, Mapping
from functools import partial
from time import monotonic

from pulsemq import _create_queue
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._protocol.cancel_scheduled import CancelScheduledRequest, CancelScheduledResponse
from pulsemq._protocol.describe_queue import (
    DescribeQueueRequest,
    DescribeQueueResponse,
    QueuePartition,
)
from pulsemq._protocol.settle import Settlement
from pulsemq._protocol.shared import TopicPartition
from pulsemq._reason import cut
from pulsemq._tasks import Signal, log, supervise
from pulsemq.client import Client
from pulsemq.errors import Code, Error, Refused
from pulsemq.kombu._envelope import PRIORITY_LEVELS
from pulsemq.kombu._source import Demand, Outcome, Taken
from pulsemq.queue import QueueConsumer
from pulsemq.queue_message import QueueMessage

# Celery retries failed tasks itself, so the backoff applies only if a worker disconnects. It is the
# time that the worker has to reconnect and keep its tasks, also after a failover.
_DEFAULTS = {
    "queue.priorities": str(PRIORITY_LEVELS),
    "queue.backoff.ms": "10s",
    "queue.max.deliveries": "20",
}

# Each outcome's settlement, delay and reason. A delay of 0 would make a nack use the backoff.
_SETTLEMENTS = {
    "ack": (Settlement.ACK, 0.0, ""),
    "reject": (Settlement.REJECT, 0.0, ""),
    "requeue": (Settlement.NACK, 0.001, "requeued by the worker"),
    "release": (Settlement.RELEASE, 0.0, ""),
}

# A queue that delivers nothing within this many seconds of its turn is considered empty.
_TURN_WAIT = 0.05

_NAME_BYTES_MAX = 255


class WorkQueue:
    """Administers one work queue."""

    def __init__(self, client: Client, topic: str) -> None:
        self._admin, self._cluster, self.topic = client.admin, client._cluster, topic

    async def create(self, config: Mapping[str, str]) -> None:
        """Create what is missing of the topic, its dead-letter topic and its group."""
        admin, topic = self._admin, self.topic
        await _create_queue.require_queue_group(admin, topic)
        if not await _create_queue.topic_exists(admin, topic):
            await _create_queue.create_topics(admin, topic, topic, 0, 0, {**_DEFAULTS, **config})
        await _create_queue.start_group(admin, topic, topic)

    async def ready(self) -> int | None:
        """Return the number of messages that wait for a worker, or None if there is no queue."""
        try:
            return sum(p.ready for p in await self._describe())
        except Refused as e:
            if e.code not in (Code.UNKNOWN_TOPIC, Code.UNKNOWN_GROUP):
                raise
            return None

    async def consumers(self) -> int:
        try:
            return len((await self._admin.describe_group(self.topic)).members)
        except Refused as e:
            if e.code != Code.UNKNOWN_GROUP:
                raise
            return 0

    async def _describe(self) -> list[QueuePartition]:
        async def one(place: Place) -> QueuePartition:
            request = DescribeQueueRequest(self.topic, False, [TopicPartition(*place[1:])])
            async with self._cluster.leader("produce", place) as live:
                found = (await live.ask(request, DescribeQueueResponse)).items[0]
                Refused.check(found.error)
            return found

        async def every() -> list[QueuePartition]:
            topic = await self._cluster.topic(self.topic, refresh=True)
            return [await one(place) for place in topic.places]

        # Looking up a missing topic would create it on a broker with topics.auto-create.
        if not await _create_queue.topic_exists(self._admin, self.topic):
            raise Refused.of(Code.UNKNOWN_TOPIC, f"topic {self.topic!r} does not exist")
        return await retry(every, self._cluster.settings.request_timeout)

    async def purge(self) -> int:
        """Drop the ready and scheduled messages, and return their number."""
        scheduler = self._admin.scheduler(self.topic)
        if scheduled := (await scheduler.describe(0)).waiting:
            cancel_all = partial(CancelScheduledRequest, matches=[], timeout_ms=0, all=True)
            await scheduler._ask(cancel_all, CancelScheduledResponse)
        partitions = await self._describe()
        if waiting := sum(p.ready + p.delayed for p in partitions):
            ends = dict(enumerate(await self._admin.offsets(self.topic)))
            await self._admin.seek_group(self.topic, self.topic, ends, force=True)
        return scheduled + waiting

    async def delete(self) -> None:
        """Delete the topic and the group. The dead-letter topic stays if it has messages."""
        await self._admin.delete_topic(self.topic)
        dead = f"{self.topic}.dead"
        steps = (partial(self._admin.delete_group, self.topic), partial(self._delete_empty, dead))
        for step in steps:
            try:
                await step()
            except Refused as e:
                if e.code not in (Code.UNKNOWN_TOPIC, Code.UNKNOWN_GROUP):
                    log.warning("queue %r was deleted, but its cleanup failed: %s", self.topic, e)

    async def _delete_empty(self, topic: str) -> None:
        if await self._admin.offsets(topic, "earliest") == await self._admin.offsets(topic):
            await self._admin.delete_topic(topic)


class _Callback(Signal):
    """A signal that also calls a function."""

    def __init__(self, function: Callable[[], None]) -> None:
        super().__init__()
        self._function = function

    def notify(self) -> None:
        super().notify()
        self._function()


class WorkSubscription(QueueConsumer):
    """A Source for a work queue. It renews a taken message's lease for as long as it is unsettled.

    Celery's time limits decide how long a task may run.
    """

    def __init__(
        self,
        cluster: Cluster,
        topic: str,
        demand: Demand,
        worker_name: str,
        waits_out: Callable[[Error], bool],
    ) -> None:
        super().__init__(cluster, topic, (topic,), handle_timeout=math.inf)
        self._demand, self._taken, self._waits_out = demand, 0, waits_out
        self._finished: list[tuple[QueueMessage, Outcome, str]] = []
        self._empty = False  # until the next job arrives
        self._turn: asyncio.TimerHandle | None = None
        self._arrived = _Callback(self._on_arrival)
        self._member.outage_max = None  # with a new member ID, the running tasks would run again
        if worker_name:
            self._member._join.client_name = cut(worker_name, _NAME_BYTES_MAX)
        self._member.start(self._start)
        self._ticker = supervise(self._tick(), self._member.fail)

    def _on_arrival(self) -> None:
        error = self._errors.popleft() if self._errors else self._failure
        if isinstance(error, Error):  # a worker has no callback that could raise another kind
            self._demand.on_error(error)
        elif self._ready:
            if self._turn:
                self._turn.cancel()
            self._empty, self._turn = False, None
            self._demand.on_ready()

    def expecting(self) -> bool:
        super()._grant()  # now, before another queue takes the free slot
        if not self._empty and not self._turn:
            self._turn = asyncio.get_running_loop().call_later(_TURN_WAIT, self._pass_turn)
        return not self._empty

    def _pass_turn(self) -> None:
        self._empty, self._turn = True, None
        self._demand.on_ready()

    def _ahead(self) -> int:
        """Return how many jobs to lease beyond the prefetch count, to hide the round trip.

        That is half of the usual prefetch. The base class releases it when the worker slows down.
        """
        return (super()._wanted() - self._concurrency) // 2

    def _wanted(self) -> int:
        return self._taken + self._demand.room() + self._ahead()

    def take(self) -> Taken | None:
        if not self._ready:
            return None
        job = self._ready.popleft()
        job._begun = self._pace.progress_at = monotonic()
        self._taken += 1
        return Taken(job.record, job.attempt > 1, partial(self._finish, job))

    def _finish(self, job: QueueMessage, outcome: Outcome, error: str) -> None:
        self._taken -= 1
        self._finished.append((job, outcome, error))
        # While tasks are short, acks wait for the next tick, because requests cost CPU time.
        if outcome != "ack" or len(self._finished) > self._ahead() // 2:
            self._send_outcomes()

    def _send_outcomes(self) -> None:
        finished, self._finished = self._finished, []
        for job, outcome, error in finished:
            how, delay, reason = _SETTLEMENTS[outcome]
            if error and outcome in ("reject", "requeue"):
                reason = error
            job._settle(how, self._report, delay, reason)

    def _grant(self) -> None:
        self._send_outcomes()
        super()._grant()

    def stop(self) -> None:
        self._begin_closing(math.inf)

    async def stopped(self) -> None:
        await asyncio.shield(self._begin_closing(math.inf))
