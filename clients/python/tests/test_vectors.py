"""Every golden frame and every invalid payload of the protocol, read and written."""

import json
from pathlib import Path
from typing import Any

import pytest

from pulsemq._protocol.tables import CODES, MESSAGES
from pulsemq._wire import Malformed, Structure

VECTORS = Path(__file__).parents[3] / "proto" / "testdata" / "vectors"
HEADER_BYTES = 14


def vectors(kind: str) -> list[Any]:
    """Give what the files hold of one kind, named for the test's report."""
    return [
        pytest.param(vector, id=f"{path.stem}: {vector.get('name')}")
        for path in sorted(VECTORS.glob("*.json"))
        for vector in json.loads(path.read_text()).get(kind, [])
    ]


def plain(value: object) -> object:
    """Show a value as the vectors do: bytes as hex, a structure by the names of its fields."""
    if isinstance(value, Structure):
        return {name: plain(getattr(value, name)) for name in value.__slots__}
    if isinstance(value, list):
        return [plain(item) for item in value]
    if isinstance(value, bytes | memoryview):
        return bytes(value).hex()
    return value


def agree(mine: object, golden: object) -> bool:
    """Compare fields; those that the vector was made before, and are absent, agree too."""
    if isinstance(golden, dict):
        return isinstance(mine, dict) and all(agree(mine.get(k), v) for k, v in golden.items())
    if isinstance(golden, list):
        mine = mine or []
        return (
            isinstance(mine, list)
            and len(mine) == len(golden)
            and all(agree(a, b) for a, b in zip(mine, golden, strict=True))
        )
    if isinstance(golden, str) and isinstance(mine, int):
        return mine == int(golden)  # 64 bits
    return mine == golden


@pytest.mark.parametrize("vector", vectors("frames"))
def test_frame(vector: dict[str, Any]) -> None:
    frame = bytes.fromhex(vector["frame"])
    kind = MESSAGES[vector["message"]]
    message = kind.decode(frame[HEADER_BYTES:])
    assert agree(plain(message), vector["fields"])
    written = bytearray()
    message.write(written)
    assert written == frame[HEADER_BYTES:]
    assert (frame[4], frame[5]) == (kind.VERSION, kind.COMMAND | kind.ANSWER << 7)


@pytest.mark.parametrize("vector", vectors("payloads"))
def test_invalid_payload(vector: dict[str, Any]) -> None:
    with pytest.raises(Malformed):
        MESSAGES[vector["message"]].decode(bytes.fromhex(vector["bytes"]))


def test_codes() -> None:
    assert CODES[50] == ("NOT_LEADER", True, "this broker does not lead the partition")
