"""SCRAM against the exchange of RFC 7677, which the golden frames of AUTH have."""

import asyncio
import json
from unittest.mock import AsyncMock, Mock

import pytest
from test_vectors import VECTORS

import pulsemq
from pulsemq._cluster import _node_failure
from pulsemq._dialer import _describe
from pulsemq._login import TOKEN_TIMEOUT, Scram, with_secret, with_token

FRAMES = json.loads((VECTORS / "auth.json").read_text())["frames"]
FIRST, CHALLENGE, FINAL, SIGNATURE = (bytes.fromhex(f["fields"]["data"]) for f in FRAMES[:4])
SCRAM = Scram("user", "pencil", "rOprNGfwEbeRWgbNEkqO")
HELLO = Mock(broker_version="0.10.0")
NEVER = 3600  # a timeout that no test reaches


def test_exchange() -> None:
    assert (SCRAM.first, *SCRAM.answer(CHALLENGE)) == (FIRST, FINAL, SIGNATURE)


@pytest.mark.parametrize(("old", "new"), [(b"4096", b"4095"), (b"4096", b"65537"), (b"=rO", b"=x")])
def test_unsafe_challenge(old: bytes, new: bytes) -> None:
    with pytest.raises(pulsemq.Refused, match="SCRAM challenge is invalid"):
        SCRAM.answer(CHALLENGE.replace(old, new))


async def test_rejected_credentials_text() -> None:
    live = AsyncMock()
    live.ask.side_effect = pulsemq.Refused.of(pulsemq.Code.UNAUTHENTICATED, "no reason given")
    with pytest.raises(pulsemq.Refused, match=r"^UNAUTHENTICATED: wrong user name or password$"):
        await with_secret(live, "user", "mistyped")
    with pytest.raises(pulsemq.Refused, match=r"^UNAUTHENTICATED: the broker rejected the token"):
        await with_token(live, "expired", NEVER, NEVER)


@pytest.fixture
def sleep(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    # Blocking clients have event loops on other threads, which must keep the real sleep.
    sleep = AsyncMock()
    monkeypatch.setattr("pulsemq._login.asyncio", Mock(sleep=sleep, timeout=asyncio.timeout))
    return sleep


async def test_token_is_renewed(sleep: AsyncMock) -> None:
    """A token is renewed at 80% of its lifetime, and a failed callback is tried again."""
    live = AsyncMock(failure=None)
    live.ask.side_effect = [Mock(lifetime_ms=100_000), Mock(lifetime_ms=0)]
    token = Mock(side_effect=["first", OSError("issuer down"), "second"])
    await with_token(live, token, NEVER, NEVER)
    await live.renewal
    assert [call.args[0].data for call in live.ask.call_args_list] == [b"first", b"second"]
    assert [call.args[0] for call in sleep.call_args_list] == [80, 16]


async def test_a_renewal_that_hangs_is_logged_and_retried(
    sleep: AsyncMock, caplog: pytest.LogCaptureFixture
) -> None:
    live = AsyncMock(failure=None)
    live.ask.side_effect = [Mock(lifetime_ms=100_000), Mock(lifetime_ms=0)]
    token = Mock(side_effect=["first", asyncio.Future[str](), "second"])
    await with_token(live, token, NEVER, 0.01)
    await live.renewal
    assert caplog.messages == [f"{TOKEN_TIMEOUT}; cannot renew the token"]
    assert [call.args[0].data for call in live.ask.call_args_list] == [b"first", b"second"]
    assert [call.args[0] for call in sleep.call_args_list] == [80, pytest.approx(19.99 * 0.8)]


async def test_a_failing_token_function_is_named() -> None:
    with pytest.raises(TimeoutError) as raised:
        async with asyncio.timeout(0):
            await with_token(AsyncMock(), asyncio.Future[str], NEVER, NEVER)
    assert _describe(raised.value, "broker") == TOKEN_TIMEOUT
    with pytest.raises(pulsemq.Unreachable, match="the token callback failed") as failed:
        await with_token(AsyncMock(), Mock(return_value=None), NEVER, NEVER)
    assert _node_failure(2, failed.value, reached_before=False) is failed.value


async def test_a_token_function_that_blocks_the_loop_is_named() -> None:
    with pytest.raises(pulsemq.Unreachable, match=TOKEN_TIMEOUT):
        await with_token(AsyncMock(), lambda: "late", 0, NEVER)


async def test_connect_names_a_token_function_that_outlasts_its_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    loop, limit, token = asyncio.get_running_loop(), asyncio.timeout(None), asyncio.Future[str]()

    def hang() -> asyncio.Future[str]:
        limit.reschedule(loop.time())
        return token

    opened = AsyncMock(return_value=(None, Mock(greet=AsyncMock(), hello=HELLO)))
    monkeypatch.setattr(loop, "create_connection", opened)
    monkeypatch.setattr("pulsemq._backoff.asyncio", Mock(timeout=lambda _: limit))
    with pytest.raises(pulsemq.Unreachable, match=f"^{TOKEN_TIMEOUT}$"):
        await pulsemq.connect("127.0.0.1:1", token=hang, connect_timeout=NEVER)
    token.cancel()


async def test_a_token_function_that_failed_is_not_blamed_for_a_later_outage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    loop, limit = asyncio.get_running_loop(), asyncio.timeout(None)
    opened = AsyncMock(
        side_effect=[(None, Mock(greet=AsyncMock(), hello=HELLO)), ConnectionRefusedError()]
    )

    async def wait(_: object, cause: Exception) -> None:
        if "connection refused" in str(cause):
            limit.reschedule(loop.time())
        await asyncio.sleep(0)

    monkeypatch.setattr(loop, "create_connection", opened)
    monkeypatch.setattr("pulsemq._backoff.asyncio", Mock(timeout=lambda _: limit))
    monkeypatch.setattr("pulsemq._backoff.Backoff.wait", wait)
    token = Mock(side_effect=OSError("issuer down"))
    with pytest.raises(pulsemq.Unreachable, match="connection refused"):
        await pulsemq.connect("127.0.0.1:1", token=token, connect_timeout=NEVER)
