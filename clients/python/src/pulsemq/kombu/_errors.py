"""The exceptions that Kombu and Celery expect from a transport."""

from amqp.exceptions import ChannelError, RecoverableConnectionError

from pulsemq.errors import Closed, Code, Error

# Reconnecting makes Kombu declare a deleted queue again, and credentials may be mid-rotation.
_CURED_BY_RECONNECTING = (Code.UNKNOWN_TOPIC, Code.UNAUTHENTICATED)


def translate(error: Error) -> Exception:
    """Return a connection error, which Celery retries, or a channel error, which it doesn't."""
    retriable = error.retriable or error.code in _CURED_BY_RECONNECTING or isinstance(error, Closed)
    translated: Exception = (RecoverableConnectionError if retriable else ChannelError)(str(error))
    translated.__cause__ = error
    return translated
