"""A Kombu transport, which lets Celery use PulseMQ as its broker. It needs the extra `celery`.

    broker_transport = "pulsemq.kombu:Transport"
    broker_url = "mq://localhost:9090"

Importing this module also registers the URL schemes mq:// and mqs:// with Kombu.
"""

from kombu.transport import TRANSPORT_ALIASES

from pulsemq.kombu._transport import TLSTransport, Transport

__all__ = ["TLSTransport", "Transport"]

TRANSPORT_ALIASES.update(mq="pulsemq.kombu:Transport", mqs="pulsemq.kombu:TLSTransport")
