"""A worker's jobs that wait for the sends of their handlers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pulsemq._handler_call import HandlerCall, SendingCalls
from pulsemq._protocol.settle import Settlement
from pulsemq._reason import reason_for
from pulsemq._tasks import log
from pulsemq.queue_message import QueueMessage

if TYPE_CHECKING:
    from pulsemq.queue import QueueConsumer


class JobSends:
    """Settles each call's jobs when its sends have ended. The prefetch bounds their number."""

    def __init__(self, worker: QueueConsumer) -> None:
        self._worker = worker
        self._calls: dict[HandlerCall, list[QueueMessage]] = {}
        self._sends = SendingCalls(self._ended)
        self.jobs = 0  # of all calls

    def add(self, call: HandlerCall, jobs: list[QueueMessage]) -> None:
        self._calls[call] = jobs
        self.jobs += len(jobs)
        self._sends.add(call)

    async def wait(self) -> None:
        await self._worker._idle.until(lambda: not self._calls)

    def _ended(self, calls: list[HandlerCall], failure: Exception | None) -> None:
        worker, jobs = self._worker, [job for call in calls for job in self._calls.pop(call, ())]
        self.jobs -= len(jobs)
        if failure is None:
            worker._ack(jobs)
        elif jobs:
            log.warning("a send of the handler of group %r failed: %s", worker._group, failure)
            self.forget(calls[0], jobs)
            for job in jobs:
                job._settle(Settlement.NACK, worker._report, 0, reason_for(failure))
        if worker._ending and not self._calls:
            worker._idle.notify()

    def forget(self, call: HandlerCall, jobs: list[QueueMessage]) -> None:
        """Leave a failed call's sends to its retry. If there is none, flush must report them."""
        self._worker._apply_acks()
        if not any(job.settled for job in jobs):
            call.forget_sends()

    def release(self) -> None:
        """Stop waiting, at the deadline of a close."""
        worker = self._worker
        for job in [job for jobs in self._calls.values() for job in jobs if not job.settled]:
            worker._lost_leases.add(job, "the worker was closed before the job's sends were stored")
            job._settle(Settlement.RELEASE, worker._report)
        self._calls, self.jobs = {}, 0
        worker._idle.notify()
