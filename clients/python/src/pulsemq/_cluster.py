"""Brokers and topics, and which broker a request goes to."""

import asyncio
import contextlib
import os
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from datetime import datetime
from functools import partial
from time import monotonic
from typing import NamedTuple
from weakref import WeakSet

from pulsemq import _address
from pulsemq._address import Address
from pulsemq._backoff import retry, wakeups
from pulsemq._connection import Connection
from pulsemq._dialer import Dialer, Role, Settings, is_token_failure, was_refused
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
from pulsemq._tasks import Closing, result_of, shared
from pulsemq._unreported import Unreported
from pulsemq._wire import Message
from pulsemq.errors import Closed, Code, Disconnected, Error, Refused, Unreachable
from pulsemq.options import Start

# The topic whose partitions keep the groups. It is made with the first group.
GROUPS = "__groups"

TOPIC_GONE = (Code.UNKNOWN_TOPIC, Code.INVALID_PARTITION)

# For this many seconds after a leader moves, metadata with a lower epoch is ignored as outdated.
# Later it is accepted, so that the client cannot get stuck if a restore lowers the epochs.
_METADATA_LAG_MAX = 5.0

# If connecting to a leader takes this many seconds, the client checks whether it still leads.
_SLOW_CONNECT = 0.01

# A node's lost connections cause at most one metadata refresh in this many seconds.
_LOST_NODE_REFRESH = 1.0


class Place(NamedTuple):
    """A partition. The id tells its topic from a namesake."""

    topic: str
    topic_id: bytes
    number: int


class TopicList(NamedTuple):
    """All topics, and the metadata version of the oldest page that they came in."""

    epoch: int
    topics: list[MetadataTopic]


class Topic:
    """A topic as METADATA has shown it. leaders has the broker of each partition; 0 is none."""

    def __init__(self, found: MetadataTopic, fresh_until: float) -> None:
        self.id, self.fresh_until = bytes(found.topic_id), fresh_until
        self.leaders = [partition.leader for partition in found.partitions]
        self.epochs = [partition.leader_epoch for partition in found.partitions]
        self.replicated = any(len(partition.replicas) > 1 for partition in found.partitions)
        self.places = [Place(found.name, self.id, n) for n in range(len(self.leaders))]
        # By partition, the event that is set when it next gets a new leader.
        self.moves: defaultdict[int, asyncio.Event] = defaultdict(asyncio.Event)
        self.keep_newer_until = 0.0


def _node_failure(node: int, failure: Unreachable, *, reached_before: bool) -> Unreachable:
    if is_token_failure(failure):
        return failure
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
        self._seeds, self.settings = seeds, settings
        self.dialer = Dialer(settings, self._refresh_topics_led_by)
        self.brokers: dict[int, Address] = {}
        self.has_several_brokers = asyncio.Event()
        self.read_at = 0  # the lowest metadata epoch at which the cached topics were read
        self.watched: dict[int, int] = {}  # by node, the epoch that a working watch has reported
        self._id = ""
        self._lookups: dict[str, asyncio.Task[Topic]] = {}
        self._next_refresh: dict[int, float] = {}  # by lost node, the earliest time
        self._process, self._loop = os.getpid(), asyncio.get_running_loop()
        self.topics: dict[str, Topic] = {}
        # The open producers and consumers. Tasks and timers keep those alive that have work.
        self.users: WeakSet[Closing] = WeakSet()
        self.unreported = Unreported()  # the failed sends of all producers
        self.on_move: set[Callable[[Topic, int], None]] = set()  # called for each new leader
        self.warned_of_header = False  # a transaction has logged a dropped reserved header
        # When to warn again, by topic or group and by error code.
        self.quiet_until: dict[tuple[str, int | None], float] = {}

    @property
    def inherited(self) -> bool:
        """Whether this process is a fork of the one that connected."""
        return os.getpid() != self._process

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

    async def any(self, role: Role = "produce", other_than: Collection[int] = ()) -> Connection:
        """Return a connection, preferably to the watched broker that has the newest metadata."""
        self.check()
        if usable := [
            c for c in self.dialer.connections(role) if c.hello.node_id not in other_than
        ]:
            return max(usable, key=lambda live: self.watched.get(live.hello.node_id, 0))
        failures = []
        addresses = {address for node, address in self.brokers.items() if node not in other_than}
        if not other_than:
            addresses.update(self._seeds)
        attempts = [shared(self.dialer.connect(role, address)) for address in addresses]
        for attempt in asyncio.as_completed(attempts):
            try:
                return await attempt
            except Unreachable as e:
                failures.append(e)
        if failure := next(filter(is_token_failure, failures), None):
            raise failure
        raise Unreachable("no broker could be reached: " + "; ".join(sorted(map(str, failures))))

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
        found = live.hello.node_id
        if found == node:
            return live
        reason = f"found node {found} at {address[0]}:{address[1]}"
        only_a_seed = address in self._seeds and address not in self.brokers.values()
        if self.brokers.get(found) != address and not only_a_seed:
            self.dialer.reject(role, address, live, reason)
        raise Unreachable(reason)

    async def metadata(self, request: MetadataRequest) -> MetadataResponse:
        live, ask = await self.any(), partial(self.ask_metadata, request)
        try:
            return await self.ask_running_node(ask, live)
        except Disconnected:
            if len(self.brokers) < 2:
                raise
            return await ask(await self.any(other_than=[live.hello.node_id]))

    async def ask_running_node[T](
        self, ask: Callable[[Connection], Awaitable[T]], first: Connection | None = None
    ) -> T:
        """Ask one node after another, while they respond with SHUTTING_DOWN.

        That code means that the node has changed nothing. It is raised if no other node is left.
        """
        live, refused = first or await self.any(), set[int]()
        while True:
            try:
                return await ask(live)
            except Refused as e:
                if e.code != Code.SHUTTING_DOWN or live.hello.node_id in refused:
                    raise
                refused.add(live.hello.node_id)
                try:
                    live = await self.any(other_than=refused)
                except Unreachable:
                    raise e from None

    async def ask_metadata(
        self, request: MetadataRequest, live: Connection, wait: float = 0
    ) -> MetadataResponse:
        answer = await live.ask(request, MetadataResponse, wait)
        self.limits = live.hello.limits
        self.brokers.update({b.node_id: (b.host, b.port) for b in answer.brokers})
        if len(self.brokers) > 1:
            self.has_several_brokers.set()
        if answer.cluster_id != self._id:
            self._id, self.read_at = answer.cluster_id, 0
        return answer

    async def all_topics(self, *, complete: bool = False) -> list[MetadataTopic]:
        return (await self.list_topics(complete=complete)).topics

    async def list_topics(self, *, complete: bool) -> TopicList:
        """List all topics. A complete list needs a controller."""
        pages: list[MetadataResponse] = []
        request = MetadataRequest(TopicSelection.ALL, [], [], b"", 0, complete=complete)
        while not pages or request.cursor:
            pages.append(await self.metadata(request))
            request.cursor = pages[-1].cursor
        epoch = min(page.metadata_epoch for page in pages)
        return TopicList(epoch, [topic for page in pages for topic in page.topics])

    async def topic(self, name: str, refresh: bool = False) -> Topic:
        """Ask a broker for a topic, unless it is known and not old. Callers share the request."""
        known = self.topics.get(name)
        if known and not refresh and monotonic() < known.fresh_until:
            return known
        return await result_of(self._refresh(name))

    def _refresh(self, name: str) -> asyncio.Task[Topic]:
        if name not in self._lookups or self._lookups[name].cancelled():
            self._lookups[name] = shared(self._look_up(name))
        return self._lookups[name]

    async def _look_up(self, name: str) -> Topic:
        try:
            answer = await self.metadata(MetadataRequest(TopicSelection.NAMES, [name], [], b"", 0))
        finally:
            del self._lookups[name]
        if answer.topics[0].error.code:
            self.topics.pop(name, None)
            raise Refused(answer.topics[0].error)
        return self.store(answer.topics[0], answer.metadata_epoch)

    def store(self, found: MetadataTopic, metadata_epoch: int) -> Topic:
        self.read_at = min(self.read_at, metadata_epoch)
        old, now = self.topics.get(found.name), monotonic()
        new = self.topics[found.name] = Topic(found, now + self.settings.metadata_age)
        if old and old.id == new.id:
            new.moves, new.keep_newer_until = old.moves, old.keep_newer_until
            for n in range(min(len(old.leaders), len(new.leaders))):
                if new.epochs[n] < old.epochs[n]:
                    if now < old.keep_newer_until:
                        new.leaders[n], new.epochs[n] = old.leaders[n], old.epochs[n]
                elif new.leaders[n] and (new.epochs[n] > old.epochs[n] or not old.leaders[n]):
                    self._leader_moved(new, n)
        return new

    def _leader_moved(self, topic: Topic, number: int) -> None:
        topic.keep_newer_until = monotonic() + _METADATA_LAG_MAX
        if address := self.brokers.get(topic.leaders[number]):
            self.dialer.end_backoff(address)
        if moved := topic.moves.pop(number, None):
            moved.set()
        for callback in self.on_move:
            callback(topic, number)

    def _refresh_topics_led_by(self, node: int) -> None:
        """A node that closes a connection may have handed its partitions over."""
        now = monotonic()
        if self.dialer.closed or len(self.brokers) < 2 or now < self._next_refresh.get(node, 0):
            return
        self._next_refresh[node] = now + _LOST_NODE_REFRESH
        for name in [name for name, topic in self.topics.items() if node in topic.leaders]:
            shared(self._refresh_elsewhere(name, node))

    async def _refresh_elsewhere(self, name: str, node: int) -> None:
        """Ask another node for a topic. A shared lookup might be waiting for the lost one."""
        request = MetadataRequest(TopicSelection.NAMES, [name], [], b"", 0)
        answer = await self.ask_metadata(request, await self.any(other_than=[node]))
        if not answer.topics[0].error.code:
            self.store(answer.topics[0], answer.metadata_epoch)

    @contextlib.asynccontextmanager
    async def leader(self, role: Role, place: Place) -> AsyncIterator[Connection]:
        """Give the connection to a partition's leader, and learn from what fails with it."""
        topic, epoch = await self.topic(place.topic), -1
        try:
            if topic.id != place.topic_id:
                raise Refused.of(Code.UNKNOWN_TOPIC, f"topic {place.topic!r} was recreated")
            if not 0 <= place.number < len(topic.leaders):
                raise Refused.of(
                    Code.INVALID_PARTITION, f"the topic has {len(topic.leaders)} partitions"
                )
            epoch = topic.epochs[place.number]
            yield await self._connect_to_leader(role, topic, place)
        except Error as e:
            raise self.failed(place, epoch, e) from e.__cause__

    def connected_leader(self, role: Role, place: Place) -> Connection | None:
        """Return the connection to a partition's leader, unless that would require waiting."""
        topic = self.topics.get(place.topic)
        if not topic or topic.id != place.topic_id or monotonic() >= topic.fresh_until:
            return None
        node = topic.leaders[place.number] if place.number < len(topic.leaders) else 0
        live = self.dialer.connected(role, self.brokers[node]) if node in self.brokers else None
        return live if live and live.hello.node_id == node else None

    def failed(self, place: Place, epoch: int, error: Error) -> Error:
        """Learn from a failure at the leader with this epoch, and return the error to handle."""
        if isinstance(error, Disconnected):  # all of the connection's partitions share the original
            cause, error = error.__cause__, Disconnected(*error.args)
            error.__cause__ = cause
        self._learn(place, epoch, error)
        return error

    async def _connect_to_leader(self, role: Role, topic: Topic, place: Place) -> Connection:
        """Stop waiting if the leader is replaced, because a stopped host may never respond."""
        node = topic.leaders[place.number]
        address = self.brokers.get(node)
        if not address or len(self.brokers) < 2 or self.dialer.connected(role, address):
            return await self.node(role, node)
        connecting, moved = shared(self.node(role, node)), shared(topic.moves[place.number].wait())
        timer = self._loop.call_later(_SLOW_CONNECT, self._refresh, place.topic)
        try:
            await asyncio.wait((connecting, moved), return_when=asyncio.FIRST_COMPLETED)
        finally:
            timer.cancel()
            moved.cancel()
        if not connecting.done():
            raise Refused.of(Code.NOT_LEADER, "the partition's leader has changed")
        return connecting.result()

    async def fail_if_down(self, role: Role, place: Place) -> None:
        """Fail if a leader is down while other nodes are up, and reconnect in the background."""
        topic = await self.topic(place.topic)
        node = topic.leaders[place.number] if place.number < len(topic.leaders) else 0
        if self.dialer.is_down(role, node) and self.dialer.connections(role):
            shared(self.node(role, node))
            error = Unreachable(f"node {node} is still unreachable")
            self._learn(place, topic.epochs[place.number], error)
            raise error

    def is_outage(self, e: Error) -> bool:
        """Return whether consumers retry an error without raising it.

        That includes a rejected token from a function, because an earlier one was accepted.
        """
        return e.retriable or (e.code == Code.UNAUTHENTICATED and callable(self.settings.token))

    def _learn(self, place: Place, epoch: int, e: Error) -> None:
        """Decide when and where to retry a request that failed at the leader with this epoch."""
        topic = self.topics.get(place.topic)
        if not topic or e.code == Code.OVERLOADED or not (e.retriable or e.code in TOPIC_GONE):
            return
        n = place.number
        if not e.retriable or topic.id != place.topic_id or n >= len(topic.leaders):
            topic.fresh_until = 0
            return
        hint = e.details.leader if isinstance(e, Refused) else None
        if hint and hint.node_id and hint.leader_epoch > topic.epochs[n]:
            with contextlib.suppress(ValueError):  # without an address that of METADATA holds
                self.brokers[hint.node_id] = _address.parse(hint.address)[0]
            topic.leaders[n], topic.epochs[n] = hint.node_id, hint.leader_epoch
            self._leader_moved(topic, n)
        # Another request may have brought the same hint first.
        e.redirected = topic.leaders[n] != 0 and topic.epochs[n] > epoch
        if not e.redirected:
            topic.fresh_until = 0
            wakeups[e] = topic.moves[n]
            if len(self.brokers) > 1:
                shared(self._look_for_new_leader(place.topic, topic.moves[n]))

    async def _look_for_new_leader(self, name: str, moved: asyncio.Event) -> None:
        topic = await self.topic(name)
        if not moved.is_set():  # the next attempt has to look again
            topic.fresh_until = 0

    async def ask_partition[M: Message](
        self, topic: str, number: int, request: Callable[[bytes], Message], kind: type[M]
    ) -> M:
        """Ask a partition's leader until the request timeout. request gets the topic's ID."""

        async def attempt() -> M:
            place = Place(topic, (await self.topic(topic, refresh=True)).id, number)
            async with self.leader("produce", place) as live:
                return await live.ask(request(place.topic_id), kind)

        return await retry(attempt, self.settings.request_timeout)

    async def ask_coordinator[M: Message](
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
        # On the consume connection, the lookup would wait behind slow fetch responses.
        async with self.leader("produce", place) as live:
            end, found = (await live.ask(ListOffsetsRequest(items), ListOffsetsResponse)).items
            Refused.check(end.error)
            Refused.check(found.error)
        return end.offset if found.offset < 0 else found.offset
