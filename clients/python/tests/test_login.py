"""SCRAM against the exchange of RFC 7677, which the golden frames of AUTH have."""

from __future__ import annotations

import asyncio
import json
from unittest.mock import AsyncMock, Mock

import pytest
from test_vectors import VECTORS

import pulsemq
from pulsemq._dialer import _describe
from pulsemq._login import Scram, with_secret, with_token

FRAMES = json.loads((VECTORS / "auth.json").read_text())["frames"]
FIRST, CHALLENGE, FINAL, SIGNATURE = (bytes.fromhex(f["fields"]["data"]) for f in FRAMES[:4])
SCRAM = Scram("user", "pencil", "rOprNGfwEbeRWgbNEkqO")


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
        await with_token(live, "expired")


async def test_token_is_renewed(monkeypatch: pytest.MonkeyPatch) -> None:
    """A token is renewed at 80% of its lifetime, and a failed callback is tried again."""
    # Blocking clients have event loops on other threads, which must keep the real sleep.
    monkeypatch.setattr("pulsemq._login.asyncio", Mock(sleep=(sleep := AsyncMock())))
    live = AsyncMock(failure=None)
    live.ask.side_effect = [Mock(lifetime_ms=100_000), Mock(lifetime_ms=0)]
    await with_token(live, Mock(side_effect=["first", OSError("issuer down"), "second"]))
    await live.renewal
    assert [call.args[0].data for call in live.ask.call_args_list] == [b"first", b"second"]
    assert [call.args[0] for call in sleep.call_args_list] == [80, 16]


async def test_a_failing_token_function_is_named() -> None:
    with pytest.raises(TimeoutError) as raised:
        async with asyncio.timeout(0):
            await with_token(AsyncMock(), asyncio.Future[str])
    assert _describe(raised.value, "broker").startswith("the token callback did not return")
    with pytest.raises(pulsemq.Unreachable, match="the token callback failed"):
        await with_token(AsyncMock(), Mock(return_value=None))
