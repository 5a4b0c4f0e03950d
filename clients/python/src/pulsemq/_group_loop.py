"""The iterators of a group's loops.

A for statement drops its iterator when it exits, so the finalizer sees a break or an exception.
A generator would see them too, but it would end silently after the first error of a read.
"""

from collections.abc import Callable, Coroutine
from typing import Any, Self

from pulsemq._acking import Acking
from pulsemq.record import Record


class _Loop:
    __slots__ = ("_consumer", "_number")

    def __init__(self, consumer: Acking) -> None:
        self._consumer, self._number = consumer, consumer._loops

    def __del__(self) -> None:
        self._consumer._exit_loop(self._number)


class AsyncLoop(_Loop):
    __slots__ = ("__anext__",)  # a method would be one more call for each message

    __anext__: Callable[[], Coroutine[Any, Any, Record]]

    def __init__(self, consumer: Acking) -> None:
        super().__init__(consumer)
        self.__anext__ = consumer.__anext__

    def __aiter__(self) -> Self:
        return self


class BlockingLoop(_Loop):
    __slots__ = ("_read",)

    def __init__(self, consumer: Acking, read: Callable[[], Record]) -> None:
        super().__init__(consumer)
        self._read = read

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Record:
        return self._read()
