"""Telling apart threads that have the same ID.

Celery names a reply queue after the ID of a thread or greenlet, and doesn't cancel its consumer
when that thread ends. A later thread can get the same ID, and must not lose its results to that
consumer.
"""

import threading
import weakref

from pulsemq._threads import _gevent


class Caller:
    """The thread or greenlet that created this object."""

    def __init__(self) -> None:
        gevent = _gevent()
        self._id, self._is_greenlet = threading.get_ident(), bool(gevent)
        self._thread = weakref.ref(gevent.getcurrent() if gevent else threading.current_thread())

    def reuses_id_of(self, earlier: Caller) -> bool:
        return self._id == earlier._id and self._thread() is not earlier._thread()

    def reserve_id(self) -> object:
        """Return a reference that prevents the reuse of a greenlet's ID, which is its address."""
        return self._thread() if self._is_greenlet else None
