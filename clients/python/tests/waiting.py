"""Waiting for a state."""

import asyncio
import time
from collections.abc import Callable
from typing import Any

import pulsemq

WAIT = 60


def eventually(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + WAIT
    while not condition():
        assert time.monotonic() < deadline, f"expected {what}"
        time.sleep(0.02)


async def wait_for_commit(client: pulsemq.Client, topic: str, offset: int) -> None:
    """Wait for the group that is named after a topic. A transaction's offset appears late."""
    deadline = time.monotonic() + WAIT
    while (await client.admin.group_offsets(topic))[topic, 0].committed != offset:
        assert time.monotonic() < deadline, f"expected a commit of offset {offset}"
        await asyncio.sleep(0.02)


def assert_lease_is_renewed(describe: Callable[[], Any], lease_seconds: float) -> None:
    """Check that a queue's only job is still on its first attempt after its lease would have ended.

    On an overloaded machine, a renewal can be late and reclaim the job during its backoff. Without
    renewals, the job is not leased again until its second attempt.
    """

    def leased() -> bool:
        jobs = describe()
        assert all(job.attempt <= 1 for job in jobs.blockers), "expected no second attempt"
        return bool(jobs.leased == 1 and jobs.delayed == 0)

    eventually(leased, "the job to be leased")
    time.sleep(1.5 * lease_seconds)
    eventually(leased, "the lease to be renewed")
