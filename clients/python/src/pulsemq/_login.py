"""Logging in: docs/protocol/auth.md."""

import asyncio
import hashlib
import hmac
import inspect
import re
import secrets
from asyncio import CancelledError
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic

from pulsemq._connection import Connection
from pulsemq._protocol.auth import AuthRequest, AuthResponse
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import log, spawn
from pulsemq.errors import Code, Error, Refused, Unreachable
from pulsemq.options import Token

TOKEN_CALLBACK = "the token callback"  # starts the text of each error that the callback causes
TOKEN_TIMEOUT = f"{TOKEN_CALLBACK} did not return in time"

_WRONG_PASSWORD = "wrong user name or password"
_WRONG_TOKEN = "the broker rejected the token; its audit log has the reason"
_DISABLED = "the user is disabled"
_REJECTION_GRACE = 30.0  # seconds in which an operator can undo a mistake
_BACKGROUND_PAUSE = 60.0  # seconds after a rejection in which only the application logs in
_RENEWAL_INTERVAL_MIN = 1.0  # a callback may return a cached token that is about to expire
_ITERATIONS = range(4096, 65536 + 1)
_CHALLENGE = re.compile(rb"r=([^,]+),s=([A-Za-z0-9+/]+=*),i=(\d{1,9})(?:,.*)?")


class Scram:
    """The client's side of one exchange of SCRAM-SHA-256 (RFC 5802, RFC 7677)."""

    def __init__(self, user: str, secret: str, nonce: str) -> None:
        self._secret, self._nonce = secret.encode(), nonce.encode()
        self._bare = f"n={user.replace('=', '=3D').replace(',', '=2C')},r={nonce}".encode()
        self.first = b"n,," + self._bare

    def answer(self, challenge: bytes) -> tuple[bytes, bytes]:
        """Give the final message, and what a broker that knows the secret answers to it."""
        found = _CHALLENGE.fullmatch(challenge)
        if not found or not found[1].startswith(self._nonce) or int(found[3]) not in _ITERATIONS:
            raise Refused.of(Code.UNAUTHENTICATED, "the broker's SCRAM challenge is invalid")
        salted = hashlib.pbkdf2_hmac("sha256", self._secret, b64decode(found[2]), int(found[3]))
        final = b"c=biws,r=" + found[1]
        signed = b",".join((self._bare, challenge, final))
        key = hmac.digest(salted, b"Client Key", "sha256")
        signature = hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")
        proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
        expected = hmac.digest(hmac.digest(salted, b"Server Key", "sha256"), signed, "sha256")
        return final + b",p=" + b64encode(proof), b"v=" + b64encode(expected)


class Rejections:
    """Decides when a client's rejected credentials become a permanent error."""

    def __init__(self, *, fixed: bool) -> None:
        self.fixed = fixed  # the next attempt presents the same credentials
        self._since: float | None = None
        self._paused_until = 0.0

    def reset(self) -> None:
        self._since, self._paused_until = None, 0.0

    @contextmanager
    def in_background(self) -> Iterator[None]:
        """Allow a login that the application has not asked for. Its rejection doesn't count."""
        if monotonic() < self._paused_until:
            raise Unreachable("the broker has recently rejected the credentials")
        since = self._since
        try:
            yield
        except Refused:
            self._since = since
            raise

    def note(self, error: Refused) -> Refused:
        """Note that AUTH got UNAUTHENTICATED, and return the error to report."""
        self._paused_until = monotonic() + _BACKGROUND_PAUSE
        if not (self.fixed and error.details.credentials_invalid):
            self._since = None
        elif self._since is None:
            self._since = monotonic()
        elif monotonic() - self._since >= _REJECTION_GRACE:
            text = f"the broker has rejected it for {_REJECTION_GRACE:.0f} seconds"
            error = _reword(error, f"{error.details.text}; {text}")
            error._permanent = True
        return error


def _reword(error: Refused, text: str) -> Refused:
    details = Failure(error.details.code, text)
    details.credentials_invalid = error.details.credentials_invalid
    details.principal_disabled = error.details.principal_disabled
    return Refused(details)


async def _step(live: Connection, request: AuthRequest, rejected: str) -> AuthResponse:
    """Send one AUTH request. The broker's rejection has no useful text, so the caller words it."""
    try:
        return await live.ask(request, AuthResponse)
    except Refused as e:
        if e.code == Code.UNAUTHENTICATED:
            raise _reword(e, _DISABLED if e.details.principal_disabled else rejected) from None
        raise


async def with_secret(live: Connection, user: str, secret: str) -> None:
    scram = Scram(user, secret, secrets.token_hex(16))
    challenge = await _step(live, AuthRequest("SCRAM-SHA-256", scram.first), _WRONG_PASSWORD)
    final, expected = scram.answer(bytes(challenge.data))
    last = await _step(live, AuthRequest("", final), _WRONG_PASSWORD)
    if not last.done or not hmac.compare_digest(last.data, expected):
        raise Refused.of(Code.UNAUTHENTICATED, "the broker's SCRAM signature is invalid")


async def with_token(
    live: Connection, token: Token, connect_timeout: float, renewal_timeout: float
) -> None:
    """Authenticate, and keep renewing a token that comes from a callback."""
    live.awaiting_token, began = True, monotonic()
    try:
        encoded = await _obtain(token)
    except Unreachable:
        live.awaiting_token = False
        raise
    if monotonic() - began >= connect_timeout:  # the callback blocked the event loop
        raise Unreachable(TOKEN_TIMEOUT)
    live.awaiting_token = False
    lifetime = await _present(live, encoded)
    if lifetime and callable(token):
        live.renewal = spawn(_renew(live, token, lifetime, renewal_timeout))


async def _renew(live: Connection, token: Token, lifetime: float, timeout: float) -> None:
    """Present a new token at 80% of each lifetime, until the connection cancels this task."""
    while lifetime and not live.failure:
        await asyncio.sleep(max(lifetime * 0.8, _RENEWAL_INTERVAL_MIN))
        left = lifetime * 0.2  # of the old token's lifetime
        try:
            async with asyncio.timeout(timeout):
                encoded = await _obtain(token)
            lifetime = await _present(live, encoded)
        except TimeoutError:
            log.warning("%s; cannot renew the token", TOKEN_TIMEOUT)
            lifetime = max(left - timeout, _RENEWAL_INTERVAL_MIN)
        except Error as e:
            log.warning("%s; cannot renew the token", e)
            if not e.temporary:
                return
            lifetime = left


async def _obtain(token: Token) -> bytes:
    try:
        given = token if isinstance(token, str) else token()
        text = await given if inspect.isawaitable(given) else given
        return text.encode()
    except CancelledError as e:
        e.add_note(TOKEN_TIMEOUT)
        raise
    except Exception as e:  # its issuer may be back at the next attempt
        raise Unreachable(f"{TOKEN_CALLBACK} failed: {e}") from e


async def _present(live: Connection, token: bytes) -> float:
    """Send a token and return its remaining lifetime in seconds, or 0 if it has no limit."""
    accepted = await _step(live, AuthRequest("BEARER", token), _WRONG_TOKEN)
    return (accepted.lifetime_ms or 0) / 1000
