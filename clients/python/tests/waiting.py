"""Waiting for a state, in the Kombu and Celery tests."""

import time
from collections.abc import Callable
from typing import Any

WAIT = 60


def eventually(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + WAIT
    while not condition():
        assert time.monotonic() < deadline, f"expected {what}"
        time.sleep(0.02)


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
