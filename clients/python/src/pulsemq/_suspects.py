"""Polling for the successors of a suspected broker, at the pace of the failure timeout."""

import asyncio
import contextlib
import random
from time import monotonic

from pulsemq._cluster import Cluster
from pulsemq._connection import Connection
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._tasks import spawn, within
from pulsemq.errors import Disconnected, Error

# The interval between polls grows with the outage. A response may take the longest interval.
_POLL_MIN, _POLL_MAX = 0.025, 1.0


async def watch(cluster: Cluster) -> None:
    """Count silence in ticks: an event loop that was blocked is not the broker's fault."""
    polls: dict[int, asyncio.Task[None]] = {}
    try:
        while not cluster.dialer.closed:
            connections = cluster.dialer.connections()
            cluster.silence.count(connections)
            for node in cluster.silence.suspects(connections):
                if node not in polls or polls[node].done():
                    polls[node] = spawn(_poll_about(cluster, node))
            await asyncio.sleep(cluster.silence.tick)
    finally:
        for poll in polls.values():
            poll.cancel()


async def _poll_about(cluster: Cluster, node: int) -> None:
    """Poll until a broker leads nothing or is no longer suspected."""
    silence, began = cluster.silence, monotonic()
    while node in silence.suspects(cluster.dialer.connections()):
        if cluster.led_by(node):
            with contextlib.suppress(Error):
                await within(_POLL_MAX, _poll(cluster, node))
        if not cluster.led_by(node):
            silence.dismiss(node)
            _leave_if_deposed(cluster, node)
            return
        await asyncio.sleep(min(max((monotonic() - began) / 16, _POLL_MIN), _POLL_MAX))


async def _poll(cluster: Cluster, node: int) -> None:
    """Refresh a broker's topics from another one. If nothing has changed, the response is small."""
    other = await _connect_to_other(cluster, node)
    request = MetadataRequest(TopicSelection.NAMES, [], [], b"", 0)
    epoch = (await cluster.ask_metadata(request, other)).metadata_epoch
    if epoch == cluster.silence.polled_epochs.get(node):
        return
    request = MetadataRequest(TopicSelection.NAMES, cluster.led_by(node), [], b"", 0)
    answer = await cluster.ask_metadata(request, other)
    for topic in answer.topics:
        if not topic.error.code:
            cluster.store(topic)
    if not answer.cursor:
        cluster.silence.polled_epochs[node] = epoch


async def _connect_to_other(cluster: Cluster, node: int) -> Connection:
    """Return a connection to another broker. Open a new one if all connected brokers are silent."""
    other = await cluster.any(other_than=[node])
    silence, connections = cluster.silence, cluster.dialer.connections()
    candidates = [n for n in cluster.brokers if n != node and not silence.is_silent(n, connections)]
    if candidates and silence.is_silent(other.hello.node_id, connections):
        return await cluster.node("produce", random.choice(candidates))
    return other


def _leave_if_deposed(cluster: Cluster, node: int) -> None:
    """Silence alone proves nothing after so short a time: the broker or the link may be slow."""
    connections = cluster.dialer.connections()
    if cluster.silence.is_deposed(node, connections):
        for live in connections:
            if live.hello.node_id == node:
                live.end(Disconnected(f"node {node} stopped responding"))
