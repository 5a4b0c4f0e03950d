"""SCRAM against the exchange of RFC 7677, which the golden frames of AUTH have."""

from __future__ import annotations

import json
from unittest.mock import AsyncMock

import pytest
from test_vectors import VECTORS

import pulsemq
from pulsemq._login import Scram, with_secret, with_token

FRAMES = json.loads((VECTORS / "auth.json").read_text())["frames"]
FIRST, CHALLENGE, FINAL, SIGNATURE = (bytes.fromhex(f["fields"]["data"]) for f in FRAMES[:4])
SCRAM = Scram("user", "pencil", "rOprNGfwEbeRWgbNEkqO")


def test_exchange() -> None:
    assert (SCRAM.first, *SCRAM.answer(CHALLENGE)) == (FIRST, FINAL, SIGNATURE)


@pytest.mark.parametrize(("old", "new"), [(b"4096", b"4095"), (b"4096", b"65537"), (b"=rO", b"=x")])
def test_unsafe_challenge(old: bytes, new: bytes) -> None:
    with pytest.raises(pulsemq.Refused, match="unsafe"):
        SCRAM.answer(CHALLENGE.replace(old, new))


async def test_rejected_credentials_text() -> None:
    live = AsyncMock()
    live.ask.side_effect = pulsemq.Refused.of(pulsemq.Code.UNAUTHENTICATED, "no reason given")
    with pytest.raises(pulsemq.Refused, match=r"^UNAUTHENTICATED: wrong user name or password$"):
        await with_secret(live, "user", "mistyped")
    with pytest.raises(pulsemq.Refused, match=r"^UNAUTHENTICATED: the broker rejected the token"):
        await with_token(live, "expired")
