"""Signal handlers that a forked child does not inherit.

A child that kept a worker's handler would ignore multiprocessing's terminate.
"""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

_replaced: dict[signal.Signals, Any] = {}
_forking = threading.local()


@contextmanager
def on_shutdown_signal(handler: Callable[[], None]) -> Iterator[None]:
    """Call the handler for SIGINT and SIGTERM, in this process only."""
    for number in (signal.SIGINT, signal.SIGTERM):
        _replaced[number] = signal.signal(number, lambda *_: handler())
    try:
        yield
    finally:
        _restore_handlers()


def _restore_handlers() -> None:
    for number, handler in _replaced.items():
        signal.signal(number, handler)
    _replaced.clear()


def _block() -> None:
    """Hold signals back until the child has its own handlers, or it would lose an early one."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_replaced))


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _reset_in_child() -> None:
    _restore_handlers()
    _unblock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset_in_child)
