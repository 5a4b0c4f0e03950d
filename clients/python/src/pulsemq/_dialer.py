"""Making connections, and making them again."""

import asyncio
import errno
import ipaddress
import re
import socket
import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from time import monotonic
from typing import Literal, get_args

from pulsemq import _login
from pulsemq._address import Address
from pulsemq._backoff import Backoff
from pulsemq._connection import Connection
from pulsemq._tasks import log, result_of, shared
from pulsemq._wire import Malformed
from pulsemq.errors import Closed, Code, Disconnected, Error, Refused, Unreachable
from pulsemq.interceptor import Interceptor
from pulsemq.options import Token

# A fetched megabyte must not stand in front of acknowledgements, nor a batch before a heartbeat.
Role = Literal["produce", "consume", "coordinate"]

_KEEPALIVE_MIN = 1.0  # seconds; with less, packet loss would look like a dead broker


@dataclass(repr=False)  # it has secrets
class Settings:
    """ConnectOptions with their defaults."""

    name: str = "pulsemq-python"
    timeout: float = 10.0
    connect_timeout: float = 5.0
    request_timeout: float = 30.0
    keepalive: float = 3.0
    metadata_age: float = 60.0
    tls: ssl.SSLContext | None = None
    credentials: tuple[str, str] | None = None
    token: Token | None = None
    allow_plaintext_token: bool = False
    interceptors: Sequence[Interceptor] = ()


@dataclass
class _Link:
    live: Connection | None = None
    attempt: asyncio.Task[Connection] | None = None  # the last one, which all callers share
    retry_at: float = 0
    down: tuple[type, object] | None = None  # the logged type and code of a failed reconnect
    rejection: str = ""  # why live was rejected, if it was
    backoff: Backoff = field(default_factory=lambda: Backoff(0.05, 2.0))


class PlaintextToken(Error, ValueError):
    """A token would cross the network unencrypted. Retrying can't help."""


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def require_safe_for_token(settings: Settings, address: Address) -> None:
    if not settings.token or settings.tls or settings.allow_plaintext_token:
        return
    if not _is_loopback(address[0]):
        raise PlaintextToken(
            f"the token would be sent unencrypted to {address[0]}:{address[1]}; connect with "
            "mqs://, or set allow_plaintext_token if the network is trusted"
        )


def was_refused(e: BaseException | None) -> bool:
    # If a host has several addresses, asyncio joins their errors into the text of a plain OSError.
    return isinstance(e, ConnectionRefusedError) or f"[Errno {errno.ECONNREFUSED}]" in str(e)


def is_token_failure(e: BaseException) -> bool:
    """Return whether the token callback caused an error, so that no broker is at fault."""
    return str(e).startswith(_login.TOKEN_CALLBACK)


def _describe(e: Exception, peer: str) -> str:
    """Describe a failed connection attempt, with the cause first."""
    if was_refused(e):
        return f"connection refused at {peer}"
    if is_token_failure(e):
        return str(e)
    if _login.TOKEN_TIMEOUT in getattr(e.__context__, "__notes__", ()):
        return _login.TOKEN_TIMEOUT
    if isinstance(e, TimeoutError):
        return f"connection timed out at {peer}"
    if isinstance(e, socket.gaierror):
        return f"cannot resolve the host name of {peer}"
    if isinstance(e, ssl.SSLError) and e.reason == "WRONG_VERSION_NUMBER":
        return f"{peer} does not use TLS; connect with mq://"
    return f"{str(e) or type(e).__name__} (connecting to {peer})"


class Dialer:
    def __init__(self, settings: Settings, on_lost: Callable[[int], None]) -> None:
        """on_lost is called with the node of each connection that ends."""
        self._settings, self._on_lost = settings, on_lost
        self._links: dict[tuple[Role, Address], _Link] = {}
        self._last_login: Connection | None = None  # the last connection that needed a token
        self.answered: dict[int, Address] = {}  # where each node was found last
        self.rejections = _login.Rejections(fixed=not callable(settings.token))
        self.closed = False
        self.keepalive_fixed = False  # the application has chosen it
        self._keepalives = dict.fromkeys(get_args(Role), settings.keepalive)

    def expect_responses_within(self, seconds: float, *roles: Role) -> None:
        """Shorten the default keepalive, so that three attempts fit in a timeout.

        Each attempt can take three keepalives to fail, and one more is left for reconnecting.
        The consume role must keep its keepalive, because leases end with their connection.
        """
        keepalive = max(seconds / 10, _KEEPALIVE_MIN)
        for role in roles:
            if keepalive < self._keepalives[role] and not self.keepalive_fixed:
                self._keepalives[role] = keepalive
                for live in self.connections(role):
                    live.set_keepalive(keepalive)

    def connections(self, role: Role | None = None) -> list[Connection]:
        links = (link for (its, _), link in self._links.items() if role in (its, None))
        return [link.live for link in links if link.live and not link.live.failure]

    def is_down(self, role: Role, node: int) -> bool:
        """Return whether the last attempt to reconnect to a node failed."""
        link = self._links.get((role, self.answered[node])) if node in self.answered else None
        return link is not None and link.down is not None and link.retry_at > 0

    def connected(self, role: Role, address: Address) -> Connection | None:
        link = self._links.get((role, address))
        return link.live if link and link.live and not link.live.failure else None

    def end_backoff(self, address: Address) -> None:
        """Allow an immediate reconnect to a node that is known to be up again."""
        for role in get_args(Role):
            if link := self._links.get((role, address)):
                link.retry_at = 0

    def reject(self, role: Role, address: Address, live: Connection, reason: str) -> None:
        """End a connection to the wrong node. The next attempt resolves the host name again."""
        if self.answered.get(live.hello.node_id) == address:
            del self.answered[live.hello.node_id]
        if not live.failure:
            link = self._links[role, address]
            link.rejection, link.retry_at = reason, monotonic() + link.backoff.next()
            live.end(Disconnected(reason))

    @property
    def awaiting_token(self) -> bool:
        """Whether the last attempt that called the token callback is still without a token."""
        return self._last_login is not None and self._last_login.awaiting_token

    async def connect(self, role: Role, address: Address) -> Connection:
        """Give the connection. After a failure, and until its back-off is over, raise that."""
        link = self._links.get((role, address)) or self._links.setdefault((role, address), _Link())
        if link.live and not link.live.failure:
            return link.live
        if link.rejection and monotonic() < link.retry_at:
            raise Unreachable(link.rejection)
        if not link.attempt or (link.attempt.done() and monotonic() >= link.retry_at):
            link.attempt = shared(self._attempt(link, role, address))
        return await result_of(link.attempt)

    async def _attempt(self, link: _Link, role: Role, address: Address) -> Connection:
        require_safe_for_token(self._settings, address)
        peer = f"{address[0]}:{address[1]}"
        rejected, link.rejection = link.rejection, ""
        try:
            async with asyncio.timeout(self._settings.connect_timeout):
                link.live = await self._open(peer, address)
        # The RuntimeError comes from an executor that can no longer resolve host names.
        except (OSError, ValueError, RuntimeError, Malformed, Error) as e:
            link.retry_at = monotonic() + link.backoff.next()
            cause = type(e), getattr(e, "code", None)
            if link.live and link.down != cause and not self.closed:
                link.down = cause
                log.warning("%s; lost the connection to this broker", _describe(e, peer))
            if isinstance(e, Refused) and e.code == Code.UNAUTHENTICATED:
                raise self.rejections.note(e) from None
            if isinstance(e, Error) and (self.closed or e.code == Code.UNSUPPORTED_VERSION):
                raise
            raise Unreachable(_describe(e, peer)) from e
        self.rejections.reset()
        if link.down:
            link.down = None
            log.info("reconnected to %s", peer)
        if not rejected:  # otherwise this may be the wrong node again
            link.backoff.reset()
        link.live.set_keepalive(self._keepalives[role])
        link.live.on_end = partial(self._on_lost, link.live.hello.node_id)
        self.answered[link.live.hello.node_id] = address
        return link.live

    async def _open(self, peer: str, address: Address) -> Connection:
        s = self._settings
        _, live = await asyncio.get_running_loop().create_connection(
            lambda: Connection(peer, s.keepalive, s.request_timeout), *address, ssl=s.tls
        )
        try:
            await live.greet(s.name)
            if re.match(r"v?0\.[0-8]\b", version := live.hello.broker_version):
                text = f"the broker runs release {version}; upgrade it to 0.9 or later"
                raise Refused.of(Code.UNSUPPORTED_VERSION, text)
            if any(c.hello.cluster_id != live.hello.cluster_id for c in self.connections()):
                raise Unreachable(f"the broker belongs to another cluster, {live.hello.cluster_id}")
            if live.hello.mechanisms and s.credentials:
                await _login.with_secret(live, *s.credentials)
            elif live.hello.mechanisms and s.token:
                self._last_login = live
                await _login.with_token(live, s.token, s.connect_timeout, s.request_timeout)
            if self.closed:
                raise Closed("the client is closed")
        except BaseException:
            live.end(Closed("the connection attempt was abandoned"))
            raise
        return live

    def close(self) -> None:
        self.closed = True
        for live in self.connections():
            live.end(Closed("the client is closed"))
