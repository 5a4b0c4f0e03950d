"""Brokers and topics, and which broker a request goes to."""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
from collections.abc import AsyncIterator, Callable
from datetime import datetime
from time import monotonic
from typing import NamedTuple

from pulsemq import _address
from pulsemq._address import Address
from pulsemq._backoff import retry
from pulsemq._connection import Connection, M
from pulsemq._dialer import Dialer, Role, Settings, was_refused
from pulsemq._partitioner import partition_for
from pulsemq._protocol.hello import Limits
from pulsemq._protocol.list_offsets import (
    ListOffsetsItem,
    ListOffsetsRequest,
    ListOffsetsResponse,
    OffsetKind,
)
from pulsemq._protocol.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataTopic,
    TopicSelection,
)
from pulsemq._tasks import Closing, log, shared
from pulsemq._wire import Message
from pulsemq.errors import Closed, Code, Error, Refused, Unreachable
from pulsemq.options import Start

# The topic whose partitions keep the groups. It is made with the first group.
GROUPS = "__groups"

TOPIC_GONE = (Code.UNKNOWN_TOPIC, Code.INVALID_PARTITION)


class Place(NamedTuple):
    """A partition. The id tells its topic from a namesake."""

    topic: str
    topic_id: bytes
    number: int


class Topic:
    """A topic as METADATA has shown it. leaders has the broker of each partition; 0 is none."""

    def __init__(self, found: MetadataTopic, fresh_until: float) -> None:
        self.id, self.fresh_until = bytes(found.topic_id), fresh_until
        self.failing = False  # a leader of it has failed since
        self.leaders = [partition.leader for partition in found.partitions]
        self.epochs = [partition.leader_epoch for partition in found.partitions]
        self.places = [Place(found.name, self.id, n) for n in range(len(self.leaders))]


def _node_failure(node: int, failure: Unreachable, *, reached_before: bool) -> Unreachable:
    if not reached_before:
        return Unreachable(
            f"node {node} is down ({failure}) or advertises the wrong address; check its "
            "network.advertised-host and network.advertised-port (or listeners.NAME.*)"
        )
    state = "down" if was_refused(failure.__cause__) else "unreachable"
    return Unreachable(f"node {node} is {state} ({failure})")


class Cluster:
    limits: Limits  # once a broker has answered

    def __init__(self, seeds: list[Address], settings: Settings) -> None:
        self._seeds, self.settings, self.dialer = seeds, settings, Dialer(settings)
        self.brokers: dict[int, Address] = {}
        self._lookups: dict[str, asyncio.Task[Topic]] = {}
        self._process, self._loop = os.getpid(), asyncio.get_running_loop()
        self.topics: dict[str, Topic] = {}
        self.users: set[Closing] = set()  # producers and consumers that are open
        self.warned_of_header = False  # a transaction has logged a dropped reserved header
        self._quiet_until: dict[int | None, float] = {}  # by error code, when to warn again

    def check(self) -> None:
        """Refuse what would hang: a closed client, or one from another process or event loop."""
        if self.dialer.closed:
            raise Closed("the client is closed")
        if os.getpid() != self._process:
            raise Closed("a client cannot be used after a fork; create one in the child process")
        self.check_loop()

    def check_loop(self) -> None:
        try:
            running = asyncio.get_running_loop()
        except RuntimeError:  # producers and consumers can be created between runs of the loop
            return
        if running is not self._loop:
            raise Closed(
                "a client can be used only on the event loop that connected it; "
                "connect again on this loop, or use pulsemq.sync"
            )

    async def any(self, role: Role = "produce") -> Connection:
        """Give a connection to the broker that answers first."""
        self.check()
        for live in self.dialer.connections(role):
            return live
        failures = []
        addresses = {*self.brokers.values(), *self._seeds}
        attempts = [shared(self.dialer.connect(role, address)) for address in addresses]
        for attempt in asyncio.as_completed(attempts):
            try:
                return await attempt
            except Unreachable as e:
                failures.append(str(e))
        raise Unreachable("no broker could be reached: " + "; ".join(sorted(failures)))

    async def node(self, role: Role, node: int) -> Connection:
        self.check()
        if node not in self.brokers:
            raise Refused.of(Code.PARTITION_UNAVAILABLE, "the partition currently has no leader")
        try:
            return await self._node_at(role, node, self.brokers[node])
        except Unreachable as e:
            before = self.dialer.answered.get(node)
            if before is None or before == self.brokers[node]:
                raise _node_failure(node, e, reached_before=before is not None) from e.__cause__
        try:
            live = await self._node_at(role, node, before)
        except Unreachable as e:
            raise _node_failure(node, e, reached_before=True) from e.__cause__
        self.brokers[node] = before
        return live

    async def _node_at(self, role: Role, node: int, address: Address) -> Connection:
        live = await self.dialer.connect(role, address)
        if live.hello.node_id != node:
            raise Unreachable(f"found node {live.hello.node_id} at {address[0]}:{address[1]}")
        return live

    async def metadata(self, request: MetadataRequest) -> MetadataResponse:
        live = await self.any()
        if any(name in self.topics and self.topics[name].failing for name in request.names):
            # A broker that is cut off from the others would name a deposed leader for ever. So all
            # are connected to in the background, and one of those that have answered is drawn.
            for address in self.brokers.values():
                shared(self.dialer.connect("produce", address))
            live = random.choice(self.dialer.connections("produce") or [live])
        answer = await live.ask(request, MetadataResponse)
        self.limits = live.hello.limits
        self.brokers.update({b.node_id: (b.host, b.port) for b in answer.brokers})
        return answer

    async def topic(self, name: str, refresh: bool = False) -> Topic:
        """Ask a broker for a topic, unless it is known and not old. Callers share the request."""
        known = self.topics.get(name)
        if known and not refresh and monotonic() < known.fresh_until:
            return known
        if name not in self._lookups:
            self._lookups[name] = shared(self._look_up(name))
        return await asyncio.shield(self._lookups[name])

    async def _look_up(self, name: str) -> Topic:
        try:
            answer = await self.metadata(MetadataRequest(TopicSelection.NAMES, [name], [], b"", 0))
        finally:
            del self._lookups[name]
        self.topics.pop(name, None)
        Refused.check(answer.topics[0].error)
        return self.store(answer.topics[0])

    def store(self, found: MetadataTopic) -> Topic:
        self.topics[found.name] = Topic(found, monotonic() + self.settings.metadata_age)
        return self.topics[found.name]

    @contextlib.asynccontextmanager
    async def leader(self, role: Role, place: Place) -> AsyncIterator[Connection]:
        """Give the connection to a partition's leader, and learn from what fails with it."""
        topic = await self.topic(place.topic)
        try:
            if topic.id != place.topic_id:
                raise Refused.of(Code.UNKNOWN_TOPIC, f"topic {place.topic!r} was recreated")
            if not 0 <= place.number < len(topic.leaders):
                raise Refused.of(
                    Code.INVALID_PARTITION, f"the topic has {len(topic.leaders)} partitions"
                )
            yield await self.node(role, topic.leaders[place.number])
        except Error as e:
            self._learn(place, e)
            raise

    async def fail_if_down(self, role: Role, place: Place) -> None:
        """Fail if a leader is down while other nodes are up, and reconnect in the background."""
        leaders = (await self.topic(place.topic)).leaders
        node = leaders[place.number] if place.number < len(leaders) else 0
        if self.dialer.is_down(role, node) and self.dialer.connections(role):
            shared(self.node(role, node))
            error = Unreachable(f"node {node} is still unreachable")
            self._learn(place, error)
            raise error

    def warn_of_retry(self, place: Place, e: Exception) -> None:
        """Log a read's storage error or outage, at most once a minute. It may need an operator."""
        if isinstance(e, Error) and (e.code == Code.STORAGE_ERROR or isinstance(e, Unreachable)):
            now = monotonic()
            if now >= self._quiet_until.get(e.code, 0):
                self._quiet_until[e.code] = now + 60
                log.warning("%s; retrying topic %r partition %d", e, place.topic, place.number)

    def _learn(self, place: Place, e: Error) -> None:
        topic = self.topics.get(place.topic)
        if not topic or e.code == Code.OVERLOADED or not (e.retriable or e.code in TOPIC_GONE):
            return
        hint = e.details.leader if isinstance(e, Refused) and place in topic.places else None
        if not hint or not hint.node_id or hint.leader_epoch <= topic.epochs[place.number]:
            topic.fresh_until, topic.failing = 0, e.retriable
            return
        with contextlib.suppress(ValueError):  # without an address that of METADATA holds
            self.brokers[hint.node_id] = _address.parse(hint.address)[0]
        topic.leaders[place.number], topic.epochs[place.number] = hint.node_id, hint.leader_epoch
        e.redirected = True

    async def ask_partition(
        self, topic: str, number: int, request: Callable[[bytes], Message], kind: type[M]
    ) -> M:
        """Ask a partition's leader until the request timeout. request gets the topic's ID."""

        async def attempt() -> M:
            place = Place(topic, (await self.topic(topic, refresh=True)).id, number)
            async with self.leader("produce", place) as live:
                return await live.ask(request(place.topic_id), kind)

        return await retry(attempt, self.settings.request_timeout)

    async def ask_coordinator(
        self, group: str, request: Message, kind: type[M], wait: float = 0
    ) -> M:
        """Ask the broker that keeps a group, once."""
        try:
            places = (await self.topic(GROUPS)).places
        except Refused as e:
            if e.code != Code.UNKNOWN_TOPIC:
                raise
            return await (await self.any("coordinate")).ask(request, kind, wait)
        place = places[partition_for(group.encode(), len(places))]
        async with self.leader("coordinate", place) as live:
            return await live.ask(request, kind, wait)

    async def offset(self, place: Place, at: Start) -> int:
        """Ask where a start is, once. A time behind all records is the latest offset."""
        kind, time = OffsetKind.LATEST if at == "latest" else OffsetKind.EARLIEST, 0
        if isinstance(at, datetime):
            kind, time = OffsetKind.TIMESTAMP, round(at.timestamp() * 1000)
        # The end is asked first, so that no record can come between the two answers unseen.
        items = [
            ListOffsetsItem(place.topic_id, place.number, -1, OffsetKind.LATEST, 0),
            ListOffsetsItem(place.topic_id, place.number, -1, kind, time),
        ]
        async with self.leader("consume", place) as live:
            end, found = (await live.ask(ListOffsetsRequest(items), ListOffsetsResponse)).items
            Refused.check(end.error)
            Refused.check(found.error)
        return end.offset if found.offset < 0 else found.offset
