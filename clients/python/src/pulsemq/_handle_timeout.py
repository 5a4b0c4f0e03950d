"""The handlers and loops whose jobs have outlasted the handle timeout and their last lease."""

import asyncio

from pulsemq._tasks import log
from pulsemq.queue_message import QueueMessage

# The jobs that each task or thread is running, by the task or the thread's ID.
Running = dict[object, list[QueueMessage]]


class HandleTimeout:
    """Cancels overdue asyncio handlers, and counts the slots that overdue work still takes."""

    def __init__(self, group: str) -> None:
        self._group = group
        self.handlers: Running = {}  # the running calls; a Worker's threads change this too
        self.canceled: set[object] = set()  # the tasks whose current call was canceled
        self.overdue: dict[object, QueueMessage] = {}  # the first job of each task or thread

    def tick(self, loops: Running, now: float, limit: float) -> None:
        before, self.overdue = self.overdue, {}
        for runner, shared in (loops | self.handlers).items():
            jobs = shared.copy()
            if not jobs or now - (jobs[0]._begun or now) <= limit:
                continue
            if before.get(runner) is not jobs[0]:
                if all(job.settled for job in jobs):  # no retry would repeat the rest of this work
                    continue
                if any(job._is_leased(now) for job in jobs):
                    continue
                self._expire(runner, jobs, limit)
            self.overdue[runner] = jobs[0]

    def _expire(self, runner: object, jobs: list[QueueMessage], limit: float) -> None:
        for job in jobs:
            job._lose("it has outlasted handle_timeout")
        if isinstance(runner, asyncio.Task) and runner in self.handlers:
            self.canceled.add(runner)
            runner.cancel()
            event = "canceling a handler that has outlasted handle_timeout"
        else:
            event = "a job has outlasted handle_timeout, and its thread or loop can't be canceled"
        record = jobs[0].record
        log.warning(
            "%s; the worker takes no job in its place until it ends "
            "(group %r, topic %r, partition %d, offset %d, handle_timeout %g s)",
            event,
            self._group,
            record.topic,
            record.partition,
            record.offset,
            limit,
        )

    def end_canceled_call(self, task: asyncio.Task[None] | None) -> None:
        """Fail a canceled call even if it has returned, unless its task was also canceled."""
        self.canceled.remove(task)
        if task and task.uncancel():
            raise asyncio.CancelledError
        raise TimeoutError("the handler was canceled because it outlasted handle_timeout")
