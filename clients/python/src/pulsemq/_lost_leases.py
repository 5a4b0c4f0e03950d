"""Warnings about running jobs that have lost their leases."""

import asyncio
from collections import Counter

from pulsemq._tasks import log
from pulsemq.queue_message import QueueMessage


class LostLeases:
    """Jobs that lose their leases together and for the same cause share one warning."""

    def __init__(self, group: str) -> None:
        self._group = group
        self._unlogged: Counter[str] = Counter()  # the number of jobs, by cause

    def add(self, job: QueueMessage, cause: str) -> None:
        if cause not in self._unlogged:
            asyncio.get_running_loop().call_soon(self._log, job, cause)
        self._unlogged[cause] += 1

    def _log(self, first: QueueMessage, cause: str) -> None:
        others, record = self._unlogged.pop(cause) - 1, first.record
        log.warning(
            "a running job has lost its lease, and may run again: %s "
            "(group %r, topic %r, partition %d, offset %d%s)",
            cause,
            self._group,
            record.topic,
            record.partition,
            record.offset,
            f", and {others} more" if others else "",
        )
