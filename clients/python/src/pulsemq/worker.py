"""A complete queue worker for plain functions."""

import atexit
import contextlib
import inspect
import os
import queue
import threading
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import Any, Self, Unpack, cast

from pulsemq._arguments import reject_generator, require_batch_size, require_finished
from pulsemq._handler_call import HandlerCall, current_call
from pulsemq._signals import on_shutdown_signal
from pulsemq._tasks import log
from pulsemq.errors import Closed, PartitionError
from pulsemq.options import QueueOptions
from pulsemq.sync import Client, QueueMessage

_SIGNAL_CHECK_SECONDS = 0.2


class Worker:
    """Calls a function for each job of a queue group, on as many threads as `concurrency`.

    A job is acked when the function has returned and its sends are stored. It is retried if the
    function raises, or if one of its sends fails unobserved. The function may also settle the job
    itself. In a worker process, call run. Inside a web server, which handles signals itself, use
    start and stop, or a with block.

    A temporary error, such as a revoked permission, goes to on_error. The worker resumes when its
    cause ends.

    Args:
        grace: How many seconds a shutdown waits for running jobs. Jobs that take longer are
            released, without counting an attempt. The default fits Kubernetes' 30 seconds.
    """

    def __init__(
        self,
        client: Client,
        group: str,
        *topics: str,
        handler: Callable[[QueueMessage], object],
        grace: float = 25.0,
        **options: Unpack[QueueOptions],
    ) -> None:
        if inspect.iscoroutinefunction(handler):
            raise TypeError("the handler is async; pass it to pulsemq.QueueConsumer.handle instead")
        reject_generator(handler)
        if not grace >= 0:
            raise ValueError(f"grace is {grace}; it must be 0 or more seconds")
        self._jobs = client.queue_consumer(group, *topics, **options)
        self._jobs._consumer._waits_out = self._jobs._consumer._member.can_resume_after
        self._in_run = False
        self._group, self._grace = group, grace
        self._handler: Callable[[Any], object] = handler
        self._threads = [
            threading.Thread(target=self._work, name=f"pulsemq-{group}-{n}", daemon=True)
            for n in range(options.get("concurrency", 1))
        ]
        self._process = os.getpid()
        self._deadline: float | None = None
        self._failure: Exception | None = None
        self._wake: queue.SimpleQueue[object] = queue.SimpleQueue()  # safe in a signal handler

    def run(self) -> None:
        """Process jobs until SIGTERM, SIGINT or stop, and then shut down gracefully.

        Call this on the main thread. A second signal has its usual effect. run raises a permanent
        error, such as a password that has been wrong for 30 seconds. It also raises a missing
        permission if the worker has never joined its group.
        """
        self._in_run = True
        with on_shutdown_signal(partial(self._wake.put, None)):
            self.start()
            # Python runs handlers on the main thread, but a signal may wake up another thread.
            while True:
                with contextlib.suppress(queue.Empty):
                    self._wake.get(timeout=_SIGNAL_CHECK_SECONDS)
                    break
        self.stop()
        if self._failure:
            raise self._failure

    def start(self) -> None:
        """Start processing jobs in the background. The worker stops when the interpreter exits."""
        if not self._in_run:  # no caller would get the error of the first join
            member = self._jobs._consumer._member
            member.keeps_trying = member.in_background = True
        for thread in self._threads:
            thread.start()
        atexit.register(self.stop)

    def stop(self) -> None:
        """Release prefetched jobs, wait for the running ones, and leave the group.

        If a handler calls this, it only begins the shutdown.
        """
        if os.getpid() != self._process:
            return
        loop, consumer = self._jobs._loop, self._jobs._consumer
        deadline = self._deadline = self._deadline or monotonic() + self._grace
        loop.post(partial(consumer._begin_closing, self._grace, release=True))
        self._wake.put(None)
        if threading.current_thread() in self._threads:
            return
        atexit.unregister(self.stop)
        for thread in filter(threading.Thread.is_alive, self._threads):
            thread.join(min(max(deadline - monotonic(), 0), threading.TIMEOUT_MAX))
        self._jobs.close()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _work(self) -> None:
        while True:
            try:
                taken = self._poll()
            except PartitionError as e:
                log.warning("group %r: %s", self._group, e)
                continue
            except Closed:
                taken = None
            except Exception as e:
                log.error("the worker of group %r has stopped: %s", self._group, e)
                self._failure, taken = e, None
            if not taken:
                self.stop()
                return
            self._handle(taken)

    def _poll(self) -> QueueMessage | list[QueueMessage] | None:
        return self._jobs.poll()

    def _handle(self, taken: QueueMessage | list[QueueMessage]) -> None:
        jobs = [job._inner for job in taken] if isinstance(taken, list) else [taken._inner]
        loop, consumer = self._jobs._loop, self._jobs._consumer
        consumer._timeouts.handlers[threading.get_ident()] = jobs
        current_call.set(call := HandlerCall())
        try:
            with consumer._processing(jobs):
                if (result := self._handler(taken)) is not None:
                    require_finished(result)
        except BaseException as e:  # SystemExit would end only this thread
            call.end()
            log.warning("the handler of group %r raised an exception", self._group, exc_info=True)
            with contextlib.suppress(Closed):
                loop.wait(partial(consumer._fail, call, jobs, e))
        else:
            call.end()
            loop.post(partial(consumer._returned, call, jobs))
        finally:
            del consumer._timeouts.handlers[threading.get_ident()]


class BatchWorker(Worker):
    """A Worker that calls its function with a list of up to batch_size jobs.

    The jobs that the function has not settled are acked when it returns. If it raises, they are
    retried one at a time. A shutdown waits for the running batches, for up to grace seconds.
    """

    def __init__(
        self,
        client: Client,
        group: str,
        *topics: str,
        handler: Callable[[list[QueueMessage]], object],
        batch_size: int,
        grace: float = 25.0,
        **options: Unpack[QueueOptions],
    ) -> None:
        if inspect.iscoroutinefunction(handler):
            raise TypeError("the handler is async; pass it to pulsemq.QueueConsumer.handle_batches")
        require_batch_size(batch_size)
        super().__init__(client, group, *topics, handler=cast(Any, handler), grace=grace, **options)
        self._batch_size = batch_size

    def _poll(self) -> list[QueueMessage]:
        return self._jobs.poll_batch(self._batch_size)
