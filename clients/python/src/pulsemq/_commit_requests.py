"""Combining a group member's commits into one request per broker."""

import asyncio

from pulsemq._connection import Connection
from pulsemq._protocol.commit_offset import (
    CommitOffsetItem,
    CommitOffsetRequest,
    CommitOffsetResponse,
)
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import result_of, shared
from pulsemq._wire import ITEMS_MAX

_Items = dict[tuple[bytes, int], CommitOffsetItem]
_Route = tuple[Connection, bool]  # deferrable commits have their own request


class CommitRequests:
    """Commits that are made in the same iteration of the event loop share a request."""

    def __init__(self, group: str) -> None:
        self._group = group
        self._unsent: dict[_Route, tuple[_Items, asyncio.Task[CommitOffsetResponse]]] = {}

    async def commit(self, live: Connection, item: CommitOffsetItem, deferrable: bool) -> Failure:
        """Commit one partition's offset, and return the broker's result for it."""
        key = item.topic_id, item.partition
        items, response = self._unsent.get((live, deferrable), ({}, None))
        if not response or key in items or len(items) == ITEMS_MAX:
            items = {}
            response = shared(self._send(live, items, deferrable))
            self._unsent[live, deferrable] = items, response
        index, items[key] = len(items), item
        return (await result_of(response)).items[index].error

    async def _send(
        self, live: Connection, items: _Items, deferrable: bool
    ) -> CommitOffsetResponse:
        self._unsent.pop((live, deferrable), None)
        request = CommitOffsetRequest(self._group, False, list(items.values()))
        request.deferrable = deferrable
        return await live.ask(request, CommitOffsetResponse)
