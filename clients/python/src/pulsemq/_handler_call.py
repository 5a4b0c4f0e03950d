"""The sends of a handler's call, which must be stored before its message is acked."""

import asyncio
import inspect
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import wraps
from typing import Any

from pulsemq._tasks import spawn
from pulsemq.delivery import Outcome
from pulsemq.errors import Error
from pulsemq.record import Result

_ONE = range(1)
_ENDED = Result("", 0, None, "")

# A long call forgets its successful sends when it has this many, or twice as many as remained.
_SENDS_MIN = 64

# A producer of another blocking client runs on another thread, so its results are polled.
_POLL_SECONDS = 0.005


@dataclass(slots=True)
class _Coroutines:
    """The state of a call's send coroutines, which other tasks may run."""

    unstarted: set[Outcome] = field(default_factory=set)
    failed: list[asyncio.Task[Any]] = field(default_factory=list)  # tasks that ran only a send
    # These failed after the handler's return. An unawaited gather would retrieve their errors.
    late: set[asyncio.Task[Any]] = field(default_factory=set)

    def failure(self) -> Exception | None:
        if self.unstarted:
            return RuntimeError("the handler called send without awaiting it, so nothing was sent")
        for task in self.failed:
            if task.cancelled():
                return Error("a send that the handler had started was canceled")
            unretrieved = getattr(task, "_log_traceback", True)  # there is no public way to ask
            if (unretrieved or task in self.late) and isinstance(
                error := task.exception(), Exception
            ):
                return error
        return None


class HandlerCall:
    """One call of a handler. Defaults in the class keep a call without sends cheap."""

    returned = False  # later sends belong to nobody
    sends: list[tuple[Outcome, range]] | None = None
    _prune_at = _SENDS_MIN
    _coroutines: _Coroutines | None = None

    def add(self, outcome: Outcome, indexes: range) -> None:
        if outcome.loop is None:
            outcome.loop = asyncio._get_running_loop()
        if not (sends := self.sends):
            self.sends = [(outcome, indexes)]
        elif sends[-1][0] is outcome and sends[-1][1].stop == indexes.start:
            sends[-1] = outcome, range(sends[-1][1].start, indexes.stop)
        else:
            sends.append((outcome, indexes))
            if len(sends) >= self._prune_at:
                sends[:] = [(o, i) for o, i in sends if not o.has_all(i) or o.unreceived(i)]
                self._prune_at = max(_SENDS_MIN, 2 * len(sends))

    @contextmanager
    def sending(self, runs: Iterable[tuple[Outcome, range]] = ()) -> Iterator[None]:
        """Keep the call from ending while a send waits for buffer space, and then add its runs."""
        self.add(placeholder := Outcome(), _ONE)
        try:
            yield
        finally:
            for outcome, indexes in runs:
                self.add(outcome, indexes)
            placeholder.set(_ONE, _ENDED)

    def track[T](self, send: Callable[[], Coroutine[Any, Any, T]]) -> Coroutine[Any, Any, T]:
        """Add a send before it starts, because a new task may start after the handler's return."""

        async def run() -> T:
            placeholder.loop = asyncio.get_running_loop()
            coroutines.unstarted.remove(placeholder)
            try:
                return await send()
            except BaseException as e:
                task = asyncio.current_task()
                is_task = task and getattr(task.get_coro(), "cr_code", None) is code
                if task and is_task and (self.returned or isinstance(e, Exception)):
                    coroutines.failed.append(task)
                    if self.returned:
                        coroutines.late.add(task)
                raise
            finally:
                placeholder.set(_ONE, _ENDED)

        self.add(placeholder := Outcome(), _ONE)
        coroutines = self._coroutines = self._coroutines or _Coroutines()
        coroutines.unstarted.add(placeholder)
        code = run.__code__  # if run referred to itself, only the cycle collector could free it
        return run()

    def pending(self) -> Outcome | None:
        """Return a batch with a send that has not ended."""
        unstarted = self._coroutines.unstarted if self._coroutines else ()
        for outcome, indexes in reversed(self.sends or ()):
            if not outcome.has_all(indexes) and outcome not in unstarted:
                return outcome
        return None

    def in_doubt(self) -> bool:
        """Return whether failure may return an error."""
        if self._coroutines and (self._coroutines.unstarted or self._coroutines.failed):
            return True
        sends = self.sends or ()
        return sends[0][0].has_errors if len(sends) == 1 else any(o.has_errors for o, _ in sends)

    def failure(self) -> Exception | None:
        """Return the first error that the application has not received."""
        if self._coroutines and (error := self._coroutines.failure()) is not None:
            return error
        errors = (outcome.unreceived(indexes) for outcome, indexes in self.sends or ())
        return next((e for e in errors if e is not None), None)

    def forget_sends(self) -> None:
        """Keep flush and close from reporting the failed sends of a call that has failed."""
        for outcome, indexes in self.sends or ():
            if outcome.loop is asyncio.get_running_loop():
                _forget(outcome, indexes)
            elif outcome.loop:
                with suppress(RuntimeError):  # that client has ended
                    outcome.loop.call_soon_threadsafe(_forget, outcome, indexes)


def _forget(outcome: Outcome, indexes: range) -> None:
    outcome.received(indexes)
    if not outcome.has_all(indexes):
        outcome.callbacks += [(index, _ignore) for index in indexes]


def _ignore(_: object) -> None:
    """Receive the result of a send whose message will be processed again."""


# The blocking client copies the context between threads, so this is set on a handler's thread too.
current_call: ContextVar[HandlerCall | None] = ContextVar("pulsemq_call", default=None)


def part_of_call[**P, T](
    send: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Make a send belong to the handler that calls it, even if another task awaits it."""

    @wraps(send)
    def start(*arguments: P.args, **keywords: P.kwargs) -> Coroutine[Any, Any, T]:
        if (call := current_call.get()) is None or call.returned:
            return send(*arguments, **keywords)
        return call.track(lambda: send(*arguments, **keywords))

    return inspect.markcoroutinefunction(start)


class SendingCalls[C: HandlerCall]:
    """Waits for the sends of calls that have returned. It needs one task for each stored batch.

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
                spawn(self._wait(outcome, len(outcome._parts)))
            self._waiting[outcome].append(call)
        elif call.in_doubt():
            spawn(self._decide(call))
        else:
            self._ended([call], None)

    async def _wait(self, outcome: Outcome, parts: int) -> None:
        if outcome.loop is asyncio.get_running_loop():
            await outcome.changed.until(lambda: len(outcome._parts) > parts)
        else:
            await asyncio.sleep(_POLL_SECONDS)
        stored = outcome._parts and not (outcome.split or outcome.has_errors)
        succeeded = []
        for call in self._waiting.pop(outcome):
            sends = call.sends if stored and not call._coroutines else None
            if sends and len(sends) == 1 and sends[0][0] is outcome:
                succeeded.append(call)
            else:
                self.add(call)
        if succeeded:
            self._ended(succeeded, None)

    async def _decide(self, call: C) -> None:
        # New tasks start first, and the tasks and callbacks that wait for an error receive it.
        local = all(o.loop is asyncio.get_running_loop() for o, _ in call.sends or ())
        for _ in range(2):
            await asyncio.sleep(0 if local else _POLL_SECONDS)
        if call.pending():
            self.add(call)
        else:
            self._ended([call], call.failure())
