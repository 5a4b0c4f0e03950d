"""Reading a Kombu connection's URL, TLS settings and transport options."""

import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from pulsemq import _address, _dialer
from pulsemq._tasks import log
from pulsemq.options import require_positive

_OPTIONS = (
    "allow_plaintext_token",
    "delivery_timeout",
    "queue_config",
    "reverse_priorities",
    "token_file",
)
# Kombu and Celery keep their own retry policies among the transport options.
_KOMBU_OPTIONS = {
    *("max_retries", "interval_start", "interval_step", "interval_max", "retry_errors"),
    *("connect_retries_timeout", "errback", "callback", "on_revive", "confirm_publish"),
}
_TLS_KEYS = ("ca_certs", "certfile", "keyfile", "cert_reqs")
_CONNECT_TIMEOUT = 5.0
_MALFORMED_URL = (
    "the broker URL must have the form mq://USER:PASSWORD@HOST:PORT/VHOST; "
    "percent-encode characters such as / and @ in the user name, password and virtual host"
)

_warned: set[str] = set()


def warn_ignored(what: str, name: str) -> None:
    """Log, once per process, that a setting meant for another broker has no effect."""
    if name not in _warned:
        _warned.add(name)
        log.warning("PulseMQ does not support the %s %r and ignores it; remove it", what, name)


def apply_url(connection: Any) -> None:
    """Move the parts of a connection's URL into its fields, where Kombu hides the password.

    Kombu's own parser would forget that the scheme was mqs, and fails on a list of brokers.
    """
    if "://" not in (connection.hostname or ""):
        return
    try:
        url = urlsplit(connection.hostname)
        hosts = url.netloc.rpartition("@")[2] or "localhost"
        port = None if "," in hosts else url.port
    except ValueError:
        raise ValueError(_MALFORMED_URL) from None  # urllib's message may quote the password
    if "@" in url.path:
        raise ValueError(_MALFORMED_URL)
    if url.scheme not in ("mq", "mqs"):
        raise ValueError(f"the broker URL starts with {url.scheme}://; use mq:// or mqs://")
    if url.query or url.fragment:
        raise ValueError(
            "the broker URL cannot contain ? or #; percent-encode them in a password, "
            "and put options in broker_transport_options"
        )
    if "," in hosts:
        connection.hostname = hosts
    else:
        connection.hostname = url.hostname or hosts
        connection.port = port or connection.port
    connection.userid = unquote(url.username or "") or connection.userid
    connection.password = unquote(url.password or "") or connection.password
    connection.virtual_host = unquote(url.path[1:]) or connection.virtual_host
    connection.ssl = connection.ssl or url.scheme == "mqs"


def hosts_of(connection: Any) -> str:
    """Return the connection's brokers as host:port,host:port."""
    host: str = connection.hostname or "localhost"
    if "," in host:
        return host
    return f"{f'[{host}]' if ':' in host else host}:{connection.port or _address.PORT_DEFAULT}"


@dataclass(frozen=True)
class Settings:
    """What a Kombu connection asks for. Connections with equal settings share a session."""

    hosts: str
    virtual_host: str
    credentials: tuple[str, str] | None = field(repr=False)
    token_file: str | None  # not the token, because `celery inspect stats` prints the options
    allow_plaintext_token: bool
    tls: bool | tuple[tuple[str, Any], ...]
    queue_config: tuple[tuple[str, str], ...]
    reverse_priorities: bool
    delivery_timeout: float
    delivery_timeout_given: bool = field(compare=False)
    connect_timeout: float = field(compare=False)

    @classmethod
    def of(cls, connection: Any) -> Settings:
        options, tls = connection.transport_options, connection.ssl or False
        for name in options.keys() - _OPTIONS - _KOMBU_OPTIONS:
            warn_ignored("transport option", name)
        if not isinstance(tls, bool | Mapping):
            raise TypeError(f"broker_use_ssl is a {type(tls).__name__}; it must be True or a dict")
        password = connection.password() if callable(connection.password) else connection.password
        if bool(connection.userid) != bool(password):
            raise ValueError("the broker URL needs both a user name and a password, or neither")
        if password and options.get("token_file"):
            raise ValueError("a password cannot be combined with token_file; use one of them")
        delivery_timeout = options.get("delivery_timeout", 30.0)
        require_positive(delivery_timeout=delivery_timeout)
        return cls(
            hosts=hosts_of(connection),
            virtual_host=connection.virtual_host or "/",
            credentials=(connection.userid, password) if password else None,
            token_file=options.get("token_file"),
            allow_plaintext_token=bool(options.get("allow_plaintext_token")),
            tls=tuple(tls.items()) if isinstance(tls, Mapping) else tls,
            queue_config=tuple((k, str(v)) for k, v in options.get("queue_config", {}).items()),
            reverse_priorities=bool(options.get("reverse_priorities")),
            delivery_timeout=delivery_timeout,
            delivery_timeout_given="delivery_timeout" in options,
            connect_timeout=connection.connect_timeout or _CONNECT_TIMEOUT,
        )

    def for_dialer(self) -> _dialer.Settings:
        return _dialer.Settings(
            name="pulsemq-kombu",
            connect_timeout=self.connect_timeout,
            credentials=self.credentials,
            token=self._read_token if self.token_file else None,
            allow_plaintext_token=self.allow_plaintext_token,
            tls=self._tls_context(),
        )

    def _read_token(self) -> str:
        return Path(self.token_file or "").read_text().strip()

    def _tls_context(self) -> ssl.SSLContext | None:
        if not isinstance(self.tls, tuple):
            return ssl.create_default_context() if self.tls else None
        given = {key.removeprefix("ssl_"): value for key, value in self.tls}  # Redis has the prefix
        if unknown := sorted(given.keys() - _TLS_KEYS):
            raise ValueError(
                f"broker_use_ssl has the key {unknown[0]!r}; use only {', '.join(_TLS_KEYS)}"
            )
        context = ssl.create_default_context(cafile=given.get("ca_certs"))
        if given.get("certfile"):
            _use_certificate(context, given["certfile"], given.get("keyfile"))
        if given.get("cert_reqs") == ssl.CERT_NONE:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context


def _use_certificate(context: ssl.SSLContext, certfile: str, keyfile: str | None) -> None:
    """Load a client certificate before each handshake, because a worker can outlive it."""
    wrap_bio = context.wrap_bio  # which asyncio calls for each connection

    def reload_and_wrap(*arguments: Any, **options: Any) -> ssl.SSLObject:
        try:
            context.load_cert_chain(certfile, keyfile)
        except OSError as e:
            raise OSError(f"cannot load the client certificate {certfile} or its key: {e}") from e
        return wrap_bio(*arguments, **options)

    context.wrap_bio = reload_and_wrap  # type: ignore[method-assign]
