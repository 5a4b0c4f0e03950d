"""The futures that the blocking producer returns."""

from collections.abc import Callable
from concurrent.futures import Future

from pulsemq._loop import Loop
from pulsemq.delivery import BatchDelivery, Delivery
from pulsemq.record import Result


class SendFuture[T](Future[T]):
    """A future whose callbacks run on the client's callback thread.

    The application receives its error through result, exception or a callback. In a handler, only
    an error that is received before the handler returns keeps its call from failing.
    """

    delivery: Delivery | BatchDelivery
    _is_send = True
    _expected = False  # a callback, or a thread that waits without a timeout, will get the error

    def __init__(self, loop: Loop) -> None:
        super().__init__()
        self._loop = loop
        self.set_running_or_notify_cancel()  # a buffered message cannot be canceled

    def add_done_callback(self, fn: Callable[[Future[T]], object]) -> None:
        def call(_: object = None) -> None:
            self.exception()
            fn(self)

        self._expected = True
        super().add_done_callback(call if self.done() else lambda _: self._loop.callbacks.add(call))

    def exception(self, timeout: float | None = None) -> BaseException | None:
        expected = self._expected
        self._expected |= timeout is None
        try:
            error = super().exception(timeout)
        except BaseException:  # a timeout, or KeyboardInterrupt
            self._expected = expected
            raise
        if error is not None:
            self._loop.post(self.delivery._received)
            self.delivery._handled()
        return error

    def result(self, timeout: float | None = None) -> T:
        self.exception(timeout)
        return super().result()

    def complete(self, finish: Callable[[T | Exception], None], result: T | Exception) -> None:
        """Pass on the result. This runs on the event loop, before a flush can report an error."""
        if self._expected and isinstance(result, Exception):
            self.delivery._received()
        finish(result)

    def finish(self, result: T | Exception) -> None:
        if isinstance(result, Exception):
            self.set_exception(result)
        else:
            self.set_result(result)


class BatchFuture(SendFuture[list[Result]]):
    """A future that builds its results on demand, because that costs as much as sending."""

    delivery: BatchDelivery

    def result(self, timeout: float | None = None) -> list[Result]:
        results = super().result(timeout)
        if not results:
            results[:] = self.delivery._results()
        return results
