"""Combining a group member's commits into one request per broker."""

from __future__ import annotations

import asyncio

from pulsemq._connection import Connection
from pulsemq._protocol.commit_offset import (
    CommitOffsetItem,
    CommitOffsetRequest,
    CommitOffsetResponse,
)
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import shared
from pulsemq._wire import ITEMS_MAX

_Items = dict[tuple[bytes, int], CommitOffsetItem]


class CommitRequests:
    """Commits that are made in the same iteration of the event loop share a request."""

    def __init__(self, group: str) -> None:
        self._group = group
        self._unsent: dict[Connection, tuple[_Items, asyncio.Task[CommitOffsetResponse]]] = {}

    async def commit(self, live: Connection, item: CommitOffsetItem) -> Failure:
        """Commit one partition's offset, and return the broker's result for it."""
        key = item.topic_id, item.partition
        items, response = self._unsent.get(live, ({}, None))
        if not response or key in items or len(items) == ITEMS_MAX:
            items = {}
            response = shared(self._send(live, items))
            self._unsent[live] = items, response
        index, items[key] = len(items), item
        return (await asyncio.shield(response)).items[index].error

    async def _send(self, live: Connection, items: _Items) -> CommitOffsetResponse:
        self._unsent.pop(live, None)
        request = CommitOffsetRequest(self._group, False, list(items.values()))
        return await live.ask(request, CommitOffsetResponse)
