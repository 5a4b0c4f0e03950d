"""Learning of new leaders: "A silent leader" in docs/protocol/behaviour.md."""

import asyncio
import random
from time import monotonic

from pulsemq._cluster import Cluster
from pulsemq._connection import Connection
from pulsemq._protocol.metadata import MetadataRequest, MetadataResponse, TopicSelection
from pulsemq._protocol.ping import PingRequest
from pulsemq._tasks import log, spawn
from pulsemq.errors import Disconnected, Error

_INTERVAL = 0.25  # the least time between a watch's requests, unless a response has news
_TIMEOUT = 2.0  # of one round; the broker waits for up to a second of it
_PING_INTERVALS = 6  # how long a broker that is no longer needed may take to respond to a PING


class LeaderWatch:
    """Keeps a METADATA request waiting at two brokers, which respond when leaders change.

    A hung leader can't name its successor. If it has one of the watches, the other one reports it.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._nodes = [0, 0]  # the broker of each watch; 0 is none
        self._tasks = [spawn(self._run(index)) for index in range(len(self._nodes))]

    def cancel(self) -> None:
        for task in self._tasks:
            task.cancel()

    async def _run(self, index: int) -> None:
        """Run a watch. It pauses first, so that a short-lived client opens no connection for it."""
        cluster, pause, failed = self._cluster, _INTERVAL, True
        await cluster.has_several_brokers.wait()
        while not (cluster.dialer.closed or cluster.inherited):
            await asyncio.sleep(pause)
            next_round = monotonic() + _INTERVAL
            if failed:
                self._move(index)
            try:
                news, failed = await self._watch_once(self._nodes[index]), False
            except Exception as e:
                if not isinstance(e, Error | TimeoutError):
                    log.exception("a leader watch failed; retrying")
                news, failed = False, True
                cluster.watched.pop(self._nodes[index], None)
            pause = 0 if news else next_round - monotonic()

    def _move(self, index: int) -> None:
        """Move to a broker that no watch has, if any. A new watch prefers a connected one."""
        free = self._cluster.brokers.keys() - self._nodes
        if not self._nodes[index]:
            connected = self._cluster.dialer.connections("produce")
            free = free & {live.hello.node_id for live in connected} or free
        if free:
            self._nodes[index] = random.choice(list(free))

    async def _connect(self, node: int) -> Connection:
        cluster = self._cluster
        if cluster.dialer.connected("produce", cluster.brokers[node]):
            return await cluster.node("produce", node)
        with cluster.dialer.rejections.in_background():
            return await cluster.node("produce", node)

    async def _watch_once(self, node: int) -> bool:
        """Wait for a broker's response, and return whether it had news."""
        cluster, live = self._cluster, None
        try:
            async with asyncio.timeout(_TIMEOUT):
                live = await self._connect(node)
                known = cluster.read_at
                request = MetadataRequest(TopicSelection.IDS, [], [], b"", 0, watch_epoch=known)
                response = await live.ask(request, MetadataResponse, _TIMEOUT)
            # Replacing addresses would undo the fallback to a node's last working one every second.
            for broker in response.brokers:
                cluster.brokers.setdefault(broker.node_id, (broker.host, broker.port))
            cluster.watched[node] = response.metadata_epoch
            news = not response.same_leaders and response.metadata_epoch > known
            if news:
                await self._read_topics(live, response.metadata_epoch)
        except TimeoutError:
            if live:
                self._leave_if_silent(live, [])
            raise
        self._check_others(node, response.silent_nodes or [], news=news)
        return news

    def _check_others(self, watched: int, silent: list[int], *, news: bool) -> None:
        """A broker without news may itself be cut off, so a PING must confirm its silent nodes."""
        for live in self._cluster.dialer.connections():
            node = live.hello.node_id
            if node != watched and (news or node in silent):
                self._leave_if_silent(live, silent if news else [])

    async def _read_topics(self, live: Connection, epoch: int) -> None:
        """Refresh the cached topics by ID, because a name could create a deleted topic again."""
        cluster = self._cluster
        cluster.read_at = max(cluster.read_at, epoch)  # first, because a lookup may lower it
        ids = [topic.id for topic in cluster.topics.values()]
        request, more = MetadataRequest(TopicSelection.IDS, [], ids, b"", 0), bool(ids)
        try:
            while more:
                page = await asyncio.wait_for(cluster.ask_metadata(request, live), _TIMEOUT)
                for found in page.topics:
                    cached = None if found.error.code else cluster.topics.get(found.name)
                    if cached and cached.id == found.topic_id:
                        cluster.store(found, page.metadata_epoch)
                request.cursor, more = page.cursor, bool(page.cursor)
        except Exception:
            cluster.read_at = 0
            raise

    def _leave_if_silent(self, live: Connection, silent: list[int]) -> None:
        """Close a connection to a silent broker, so that its requests go to the new leaders.

        A leader of a replicated partition keeps it, because the cluster decides when it has failed.
        """
        node, topics = live.hello.node_id, self._cluster.topics.values()
        leading = [topic for topic in topics if node in topic.leaders]
        if node in silent and not leading:
            _end_unless_heard(live, live.reads, 0)
        elif not any(topic.replicated for topic in leading):
            live.tell(PingRequest(0))
            _end_unless_heard(live, live.reads, _PING_INTERVALS)


def _end_unless_heard(live: Connection, reads: int, intervals: int) -> None:
    """Count time in intervals, because an event loop that was blocked is not the broker's fault."""
    if live.failure or live.reads != reads:
        return
    if intervals:
        loop = asyncio.get_running_loop()
        loop.call_later(_INTERVAL, _end_unless_heard, live, reads, intervals - 1)
    else:
        live.end(Disconnected(f"node {live.hello.node_id} stopped responding"))
