"""What the transport needs from Celery and can't get through Kombu (ADR 29).

Every use of Celery's internals is in this module. Connections to other brokers are not affected.
"""

import functools
import inspect
import sys
from collections.abc import Callable
from typing import Any, Literal

from kombu.exceptions import OperationalError

from pulsemq._reason import reason_for, text_of
from pulsemq._tasks import log

DRIVER_TYPE = "pulsemq"

Retries = Literal["enough", "few", "off"]

_observers: set[Callable[..., None]] = set()


def publish_retries() -> Retries:
    """Return the retry settings of the task that the calling thread is sending, if there is one.

    "few" means fewer retries than Celery's default, so the caller wants to fail sooner.
    Neither Kombu nor a signal passes on retry=False, so this reads the arguments of Celery's call.
    """
    frame = inspect.currentframe()
    while frame and not (
        frame.f_code.co_name == "send_task_message"
        and frame.f_globals.get("__name__") == "celery.app.amqp"
    ):
        frame = frame.f_back
    if not frame:
        return "enough"
    call = frame.f_locals
    default = sys.modules["celery.app.defaults"].DEFAULTS["task_publish_retry_policy"]
    configured, given = call.get("default_policy") or default, call.get("retry_policy") or {}
    limit = {**configured, **given}.get("max_retries")  # None retries forever
    if not call.get("retry", True) or limit == 0:
        return "off"
    return "few" if limit is not None and limit < default["max_retries"] else "enough"


def extend_worker() -> None:
    """Hook into the worker's classes, if this process has loaded them."""
    # Without mingle, a new worker would not learn which tasks are revoked. Posing as amqp or redis
    # would also turn on Celery's workarounds for those brokers.
    for step in (_loaded("consumer.mingle", "Mingle"), _loaded("consumer.gossip", "Gossip")):
        if step:
            step.compatible_transports = {*step.compatible_transports, DRIVER_TYPE}
    consumer = _loaded("consumer.consumer", "Consumer")
    _observe(consumer, "ensure_connected", _on_connect)
    _observe(consumer, "on_unknown_task", _on_unknown_task)
    _observe(consumer, "on_invalid_task", _on_invalid_task)
    _observe(_loaded("request", "Request"), "on_failure", _on_failure)
    _observe(_loaded("consumer.tasks", "Tasks"), "start", _on_start)


def extend_rpc_backend() -> None:
    """Make rpc:// retry a failed reconnect. Celery tries once, and then keeps a closed channel."""
    cls = getattr(sys.modules.get("celery.backends.rpc"), "ResultConsumer", None)
    if not cls or not hasattr(cls, "_reconnect") or hasattr(cls, "_pulsemq_extended"):
        return
    cls._pulsemq_extended, cls._pulsemq_start_failed = True, False
    consume, drain = cls.consume_from, cls.drain_events

    @functools.wraps(consume)
    def consume_from(results: Any, task_id: str) -> object:
        if _reconnect_failed(results):
            # drain_events reconnects, because under gevent it may be doing so already.
            results._consumer.queues = [results._create_binding(task_id)]
            return None
        if _start_failed(results):
            return None  # drain_events tries again
        try:
            return consume(results, task_id)
        except Exception:
            results._pulsemq_start_failed = not results._consumer
            raise

    @functools.wraps(drain)
    def drain_events(results: Any, *arguments: object, **options: object) -> object:
        try:
            if _reconnect_failed(results):
                results._reconnect()
            elif _start_failed(results):
                results._connection.close()
                results.start(None, no_ack=results._no_ack)
            return drain(results, *arguments, **options)
        except OperationalError as e:
            # Under gevent, Celery's drainer retries after an OSError. Any other error ends it.
            if hasattr(results.drainer, "spawn") and (
                _reconnect_failed(results) or _start_failed(results)
            ):
                raise OSError(str(e)) from e
            raise

    cls.consume_from, cls.drain_events = consume_from, drain_events


def _reconnect_failed(results: Any) -> bool:
    connection, consumer = results._connection, results._consumer
    if not connection or not consumer or connection._closed:
        return False
    return bool(connection.transport.driver_type == DRIVER_TYPE and consumer.channel.closed)


def _start_failed(results: Any) -> bool:
    """Celery starts the consumer only in a result's first get(), even if that start fails."""
    connection = results._connection
    failed = connection and not results._consumer and results._pulsemq_start_failed
    return bool(failed and connection.transport.driver_type == DRIVER_TYPE)


def _loaded(module: str, name: str) -> Any:
    return getattr(sys.modules.get(f"celery.worker.{module}"), name, None)


def _observe(cls: Any, name: str, observer: Callable[..., None]) -> None:
    """Call a function before a method, with the same arguments."""
    method = getattr(cls, name, None)
    if not method or observer in _observers:
        return
    _observers.add(observer)

    @functools.wraps(method)
    def observed(*arguments: object, **options: object) -> object:
        try:
            observer(*arguments, **options)
        except Exception:  # a change in Celery must not keep a task from being acked or rejected
            log.warning("cannot read the arguments of Celery's %s", name, exc_info=True)
        return method(*arguments, **options)

    setattr(cls, name, observed)


def _on_connect(consumer: Any, connection: Any) -> None:
    if connection.transport.driver_type == DRIVER_TYPE:
        connection.transport.worker_is_starting = consumer.first_connection_attempt


def _on_start(_step: object, consumer: Any) -> None:
    if consumer.connection.transport.driver_type == DRIVER_TYPE:
        consumer.connection.connection.worker_name = consumer.hostname


def _on_unknown_task(_consumer: object, _body: object, message: Any, error: KeyError) -> None:
    _note_failure(message, f"NotRegistered({error})")


def _on_invalid_task(_consumer: object, _body: object, message: Any, error: Exception) -> None:
    _note_failure(message, text_of(error, repr))


def _on_failure(request: Any, exc_info: Any, *_: object, **__: object) -> None:
    if request.acknowledged:
        return
    error = exc_info.exception
    if type(error).__name__ == "ExceptionWithTraceback":  # unless it came from another process
        error = error.exc
    # After a MemoryError, Celery shuts the worker down without acking or rejecting the task.
    _note_failure(request.message, reason_for(error, exc_info.tb), isinstance(error, MemoryError))


def _note_failure(message: Any, reason: str, stops_worker: bool = False) -> None:
    if note := getattr(message.channel, "note_failure", None):
        note(message.delivery_tag, reason, stops_worker)
