"""The entry point that Kombu loads."""

import sys
from importlib import metadata
from typing import Any
from urllib.parse import quote

from amqp.exceptions import ChannelError, ConnectionError, RecoverableConnectionError
from kombu.transport import base

from pulsemq._address import PORT_DEFAULT
from pulsemq.errors import Refused
from pulsemq.kombu._celery import DRIVER_TYPE, extend_rpc_backend, extend_worker
from pulsemq.kombu._channel import Channel
from pulsemq.kombu._connection import Connection
from pulsemq.kombu._routing import EXCHANGE_TYPES
from pulsemq.kombu._settings import Settings, apply_url, hosts_of


class Transport(base.Transport):  # type: ignore[misc]
    """The transport for mq:// URLs. As broker_transport, it also accepts mqs:// URLs."""

    Channel = Channel

    driver_type = DRIVER_TYPE
    driver_name = "pulsemq-client"
    default_port = PORT_DEFAULT
    can_parse_url = True
    implements = base.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(EXCHANGE_TYPES)
    )

    connection_errors = (ConnectionError,)
    channel_errors = (ChannelError,)
    recoverable_connection_errors = (RecoverableConnectionError,)
    recoverable_channel_errors = ()

    worker_is_starting = False  # a Celery worker is making its first connection

    def __init__(self, client: Any, **options: object) -> None:
        super().__init__(client, **options)
        apply_url(client)
        extend_worker()
        extend_rpc_backend()

    @property
    def default_connection_params(self) -> dict[str, object]:
        return {"hostname": "localhost", "port": PORT_DEFAULT}

    def driver_version(self) -> str:
        return metadata.version(self.driver_name)

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        client, user = self.client, ""
        if client.userid:
            password = client.password if include_password else None
            secret = quote(password, safe="") if isinstance(password, str) else mask
            user = f"{quote(client.userid, safe='')}:{secret}@"
        path = "" if client.virtual_host == "/" else f"/{quote(client.virtual_host, safe='')}"
        return f"{'mqs' if client.ssl else 'mq'}://{user}{hosts_of(client)}{path}"

    def establish_connection(self) -> Connection:
        eventlet = sys.modules.get("eventlet.patcher")
        if eventlet and eventlet.is_monkey_patched("thread"):
            raise RuntimeError("PulseMQ does not support eventlet; use gevent or another pool")
        try:
            connection = Connection(self.client)
        except RecoverableConnectionError as e:
            cause = e.__cause__
            if isinstance(cause, Refused) and self._ends_worker(cause):
                raise cause from None  # Celery doesn't retry this type
            raise
        self.worker_is_starting = False
        return connection

    def _ends_worker(self, error: Refused) -> bool:
        """Return whether a starting worker has a wrong password, and no other URL to try."""
        can_change = len(self.client.alt) > 1 or Settings.of(self.client).token_file
        return self.worker_is_starting and error.details.credentials_invalid and not can_change

    def verify_connection(self, connection: Connection) -> bool:
        return not connection.closed and not connection.inherited

    def close_connection(self, connection: Connection) -> None:
        connection.close()

    def create_channel(self, connection: Connection) -> Any:
        return connection.channel()

    def close_channel(self, channel: Any) -> None:
        channel.close()

    def drain_events(self, connection: Connection, timeout: float | None = None) -> None:
        connection.drain_events(timeout)

    def register_with_event_loop(self, connection: Connection, loop: Any) -> None:
        connection.register(loop)

    def unregister_from_event_loop(self, connection: Connection, loop: Any) -> None:
        connection.unregister()

    def qos_semantics_matches_spec(self, connection: Connection) -> bool:
        return False  # Celery then knows that the prefetch count covers the whole channel


class TLSTransport(Transport):
    """The transport for mqs:// URLs."""

    def __init__(self, client: Any, **options: object) -> None:
        super().__init__(client, **options)
        client.ssl = client.ssl or True
