"""Signal handlers.

A worker installs its own. A forked child gets the earlier handler for SIGTERM back, or it would
ignore multiprocessing's terminate. It still ignores SIGINT, so that Ctrl-C lets its job finish.
"""

import inspect
import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

_replaced: dict[signal.Signals, Any] = {}
_forking = threading.local()


def in_signal_handler() -> bool:
    """Return whether the calling code has interrupted its own thread.

    Python has no function for this, but it passes a signal handler the frame that it interrupts.
    """
    frame = inspect.currentframe()
    while frame and (caller := frame.f_back):
        names, rest, _, values = inspect.getargvalues(frame)
        arguments = [values.get(name) for name in names]
        if rest and isinstance(more := values.get(rest), tuple):
            arguments += more
        if any(argument is caller for argument in arguments):
            return True
        frame = caller
    return False


@contextmanager
def on_shutdown_signal(handler: Callable[[], None]) -> Iterator[None]:
    """Call the handler for SIGINT and SIGTERM."""
    for number in (signal.SIGINT, signal.SIGTERM):
        _replaced[number] = signal.signal(number, lambda *_: handler())
    try:
        yield
    finally:
        while _replaced:
            signal.signal(*_replaced.popitem())


def _block() -> None:
    """Hold signals back until the child has its own handlers, or it would lose an early one."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_replaced))


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _reset_in_child() -> None:
    if signal.SIGTERM in _replaced:
        signal.signal(signal.SIGTERM, _replaced[signal.SIGTERM])
    _replaced.clear()
    _unblock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset_in_child)
