"""The sends of a handler's call, which must be stored before its message is acked."""

import asyncio
import copy
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial, wraps
from types import CoroutineType
from typing import Any

from pulsemq._arguments import require_finished
from pulsemq._outcome import Outcome
from pulsemq._task_errors import TaskErrors, first_unhandled, resume
from pulsemq._tasks import spawn
from pulsemq.errors import Error
from pulsemq.record import Result

_ONE = range(1)
_ENDED = Result("", 0, None, "")

# A long call forgets its successful sends when it has this many, or twice as many as remained.
_SENDS_MIN = 64

# A producer of another blocking client runs on another thread, so its results are polled.
_POLL_SECONDS = 0.005


class HandlerCall:
    """One call of a handler. Defaults in the class keep a call without sends cheap.

    A failed send fails the call, unless the handler has received its error before it returned, or
    has passed a callback to when_done.
    """

    returned = False  # later sends belong to nobody
    sends: list[tuple[Outcome, range]] | None = None
    _prune_at = _SENDS_MIN
    _handled: dict[Outcome, set[int]] | None = None  # the indexes whose errors don't count
    _unstarted: set[Outcome] | None = None  # the placeholders of send coroutines
    _task: asyncio.Task[Any] | None = None  # an async handler's
    _task_errors: TaskErrors | None = None
    _failure: Exception | None = None

    def start(self, result: Any, task: asyncio.Task[Any] | None) -> Awaitable[None] | None:
        """Run what a handler has returned until it first waits. Return the remainder, if any.

        If the handler runs in a task, the call also tracks the errors that other tasks get.
        """
        if type(result) is not CoroutineType:
            if not inspect.isawaitable(result):
                require_finished(result)
                return None
            result = _awaiting(result)
        self._task = task
        try:
            awaited = result.send(None)
        except StopIteration as stop:
            if stop.value is not None:
                require_finished(stop.value)
            return None
        self._task_errors = self._task_errors or {}
        return resume(result, awaited, self._task_errors)

    def end(self) -> None:
        """Record that the handler has returned."""
        self.returned = True
        if self._task_errors:
            self._failure = first_unhandled(self._task_errors)

    def handled(self, runs: Iterable[tuple[Outcome, range]]) -> None:
        """Record that the running handler gets the errors of these messages."""
        handled = self._handled = self._handled or {}
        for outcome, indexes in runs:
            handled.setdefault(outcome, set()).update(indexes)

    def raising(self, error: Exception) -> Exception:
        """Record that a send fails in the current task, and return the error to raise.

        The sends of a batch or a lookup share one error. Each task other than the handler's gets a
        copy, because the call recognizes a handled error by its identity.
        """
        if self.returned:
            self._failure = self._failure or error
        elif self._task:
            task = asyncio.current_task()
            if task and task is not self._task and task.get_loop() is self._task.get_loop():
                if self._task_errors is None:
                    self._task_errors = {}
                self._task_errors[task] = error = _copy(error)
        return error

    def _unhandled(self, outcome: Outcome, indexes: range) -> Exception | None:
        if not outcome.has_errors:
            return None
        return outcome.first_error(indexes, self._handled.get(outcome, ()) if self._handled else ())

    def _prune(self, sends: list[tuple[Outcome, range]]) -> None:
        sends[:] = [(o, i) for o, i in sends if not o.has_all(i) or self._unhandled(o, i)]
        if handled := self._handled:
            self._handled = {o: handled[o] for o, _ in sends if o in handled}
        self._prune_at = max(_SENDS_MIN, 2 * len(sends))

    def add(self, outcome: Outcome, indexes: range) -> None:
        if outcome.loop is None:
            with suppress(RuntimeError):  # any thread may create the coroutine of a send
                outcome.loop = asyncio.get_running_loop()
        if not (sends := self.sends):
            self.sends = [(outcome, indexes)]
        elif sends[-1][0] is outcome and sends[-1][1].stop == indexes.start:
            sends[-1] = outcome, range(sends[-1][1].start, indexes.stop)
        else:
            sends.append((outcome, indexes))
            if len(sends) >= self._prune_at:
                self._prune(sends)

    @contextmanager
    def sending(self, runs: Iterable[tuple[Outcome, range]] = ()) -> Iterator[None]:
        """Keep the call from ending while a send waits for buffer space, and then add its runs."""
        self.add(placeholder := Outcome(), _ONE)
        try:
            yield
        except Exception as e:
            raise self.raising(e)  # noqa: B904 (it is e or a copy)
        finally:
            for outcome, indexes in runs:
                self.add(outcome, indexes)
            placeholder.set(_ONE, _ENDED)

    def track[T](self, send: Callable[[], Coroutine[Any, Any, T]]) -> Coroutine[Any, Any, T]:
        """Add a send before it starts, because a new task may start after the handler's return."""

        async def run() -> T:
            placeholder.loop = asyncio.get_running_loop()
            unstarted.remove(placeholder)
            try:
                return await send()
            except Exception as e:
                raise self.raising(e)  # noqa: B904 (it is e or a copy)
            except asyncio.CancelledError:
                if self.returned:
                    self.raising(Error("a send that the handler had started was canceled"))
                raise
            finally:
                placeholder.set(_ONE, _ENDED)

        self.add(placeholder := Outcome(), _ONE)
        unstarted = self._unstarted = self._unstarted or set()
        unstarted.add(placeholder)
        return run()

    def pending(self) -> Outcome | None:
        """Return a batch with a send that has not ended."""
        for outcome, indexes in reversed(self.sends or ()):
            if not outcome.has_all(indexes) and outcome not in (self._unstarted or ()):
                return outcome
        return None

    def in_doubt(self) -> bool:
        """Return whether failure may return an error."""
        if self._unstarted or self._failure:
            return True
        sends = self.sends or ()
        return sends[0][0].has_errors if len(sends) == 1 else any(o.has_errors for o, _ in sends)

    def failure(self) -> Exception | None:
        """Return the first error that the handler has not received."""
        if self._unstarted:
            return RuntimeError("the handler called send without awaiting it, so nothing was sent")
        errors = (self._unhandled(outcome, indexes) for outcome, indexes in self.sends or ())
        return self._failure or next((e for e in errors if e is not None), None)

    def forget_sends(self) -> None:
        """Keep flush and close from reporting the failed sends of a call that has failed."""
        for outcome, indexes in self.sends or ():
            if outcome.loop is asyncio.get_running_loop():
                _forget(outcome, indexes)
            elif outcome.loop:
                with suppress(RuntimeError):  # that client has ended
                    outcome.loop.call_soon_threadsafe(_forget, outcome, indexes)


def _copy(error: Exception) -> Exception:
    if not isinstance(error, Error):  # such as a serializer's, which belongs to one send
        return error
    own = copy.copy(error)
    own.__cause__ = error.__cause__
    return own


async def _awaiting(result: Awaitable[object]) -> object:
    return await result


def _forget(outcome: Outcome, indexes: range) -> None:
    outcome.received(indexes)
    if not outcome.has_all(indexes):
        outcome.callbacks += [(index, _ignore) for index in indexes]


def _ignore(_: object) -> None:
    """Receive the result of a send whose message will be processed again."""


# The blocking client copies the context between threads, so this is set on a handler's thread too.
current_call: ContextVar[HandlerCall | None] = ContextVar("pulsemq_call", default=None)


def running_call() -> HandlerCall | None:
    """Return the call of the calling code, unless its handler has returned."""
    call = current_call.get()
    return None if call is None or call.returned else call


def part_of_call[**P, T](
    send: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Make a send belong to the handler that calls it, even if another task awaits it."""

    @wraps(send)
    def start(*arguments: P.args, **keywords: P.kwargs) -> Coroutine[Any, Any, T]:
        if (call := running_call()) is None:
            return send(*arguments, **keywords)
        return call.track(lambda: send(*arguments, **keywords))

    return inspect.markcoroutinefunction(start)


class SendingCalls[C: HandlerCall]:
    """Waits for the sends of calls that have returned. It watches each batch once.

    The calls of a stored batch end together. A call that has failed ends alone.
    """

    def __init__(self, ended: Callable[[list[C], Exception | None], None]) -> None:
        self._ended = ended
        self._waiting: dict[Outcome, list[C]] = {}

    def add(self, call: C) -> None:
        sends = call.sends
        if sends and len(sends) == 1 and (calls := self._waiting.get(sends[0][0])):
            calls.append(call)
        elif outcome := call.pending():
            if outcome not in self._waiting:
                self._waiting[outcome] = []
                self._watch(outcome)
            self._waiting[outcome].append(call)
        elif call.in_doubt():
            spawn(self._decide(call))
        else:
            self._ended([call], None)

    def _watch(self, outcome: Outcome) -> None:
        loop, check = asyncio.get_running_loop(), partial(self._check, outcome)
        if outcome.loop is loop:
            outcome.changed.call_once(check)
        else:
            loop.call_later(_POLL_SECONDS, check)

    def _check(self, outcome: Outcome) -> None:
        stored = outcome._parts and not (outcome.split or outcome.has_errors)
        succeeded = []
        for call in self._waiting.pop(outcome):
            sends = call.sends if stored and not call._failure else None
            if sends and len(sends) == 1 and sends[0][0] is outcome:
                succeeded.append(call)
            else:
                self.add(call)
        if succeeded:
            self._ended(succeeded, None)

    async def _decide(self, call: C) -> None:
        # New tasks start first, and those that wait for a failed send get its error.
        local = all(o.loop is asyncio.get_running_loop() for o, _ in call.sends or ())
        for _ in range(2):
            await asyncio.sleep(0 if local else _POLL_SECONDS)
        if call.pending():
            self.add(call)
        else:
            self._ended([call], call.failure())
