"""Leaving a broker that hangs: "A silent leader" in docs/protocol/behaviour.md."""

import asyncio
import contextlib
import random

from pulsemq import _suspects
from pulsemq._cluster import Cluster
from pulsemq._connection import Connection
from pulsemq._protocol.metadata import MetadataRequest, MetadataResponse, TopicSelection
from pulsemq._protocol.ping import PingRequest
from pulsemq._tasks import spawn, within
from pulsemq.errors import Disconnected, Error

_TICK = 0.25
_PING_TICKS, _STALLED_TICKS = 3, 8
_ANSWER_WAIT = 1.0


async def watch(cluster: Cluster) -> None:
    """Count silence in ticks: an event loop that was blocked is not the broker's fault."""
    suspects = None
    try:
        while not cluster.dialer.closed:
            if cluster.silence.timeout and not suspects:
                suspects = spawn(_suspects.watch(cluster))
            stalled = probe(cluster.dialer.connections()) if len(cluster.brokers) > 1 else ()
            for node in stalled:
                with contextlib.suppress(Error):  # another broker is drawn at the next tick
                    await within(_ANSWER_WAIT, _leave_if_deposed(cluster, node))
            await asyncio.sleep(_TICK)
    finally:
        if suspects:
            suspects.cancel()


def probe(connections: list[Connection]) -> set[int]:
    """Count one tick, ping the silent connections and return the stalled nodes.

    Traffic from a broker also counts for its idle connections. Those are pinged a tick later, so
    that the response on a busy connection arrives first.
    """
    heard = {live.hello.node_id for live in connections if not live.silent_ticks}
    stalled = set()
    for live in connections:
        if live.idle and live.hello.node_id in heard:
            live.silent_ticks = 0
        ticks = live.silent_ticks = live.silent_ticks + 1
        if ticks == _PING_TICKS + 1 or (ticks == _PING_TICKS and not live.idle):
            live.tell(PingRequest(0))
        elif ticks >= _STALLED_TICKS:
            stalled.add(live.hello.node_id)
    return stalled


async def _leave_if_deposed(cluster: Cluster, node: int) -> None:
    other = await cluster.node("produce", random.choice(list(cluster.brokers.keys() - {node})))
    request = MetadataRequest(TopicSelection.NAMES, cluster.led_by(node), [], b"", 0)
    topics = (await other.ask(request, MetadataResponse)).topics
    for topic in topics:
        if not topic.error.code:
            cluster.store(topic)
    if any(p.leader == node and len(p.replicas) > 1 for t in topics for p in t.partitions):
        return
    for live in cluster.dialer.connections():
        if live.hello.node_id == node and live.silent_ticks >= _STALLED_TICKS:
            live.end(Disconnected(f"node {node} stopped responding"))
