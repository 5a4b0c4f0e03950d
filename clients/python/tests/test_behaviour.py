"""Each code of docs/protocol/behaviour.md is met once, by the producer and the consumer."""

import asyncio
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

import pulsemq
from pulsemq._connection import Connection
from pulsemq._protocol.shared import Truncation
from pulsemq._protocol.tables import Command
from pulsemq._wire import Message

PAGE = Path(__file__).parents[3] / "docs" / "protocol" / "behaviour.md"


def rows(table: int) -> list[tuple[str, int]]:
    """Pair each code of one of the page's tables with what a client does."""
    tables = PAGE.read_text().split("| action | codes | details |\n|---|---|---|\n")
    found = []
    for line in tables[table + 1].split("\n\n")[0].splitlines():
        action, codes, _ = line.strip("| ").split(" | ", 2)
        found += [(action, getattr(pulsemq.Code, code)) for code in codes.split(", ")]
    return found


class Refusals:
    """Answers the next requests for records in the broker's place, one with each code."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.codes: list[int] = []
        self.asked: Counter[int] = Counter()
        real = Connection.ask

        def ask(
            live: Connection, request: Message, *more: Any, **options: Any
        ) -> asyncio.Future[Any]:
            self.asked[request.COMMAND] += 1
            if not self.codes or request.COMMAND not in (Command.PRODUCE, Command.FETCH):
                return real(live, request, *more, **options)
            refusal = pulsemq.Refused.of(self.codes.pop(0), "")
            if refusal.code == pulsemq.Code.LOG_TRUNCATED:
                refusal.details.truncation = Truncation(0, 1)
            answer: asyncio.Future[Any] = asyncio.Future()
            answer.set_exception(refusal)
            if on_done := options.get("on_done"):
                answer.get_loop().call_soon(on_done)
            return answer

        patch.setattr(Connection, "ask", ask)


@pytest.mark.parametrize(("action", "code"), rows(0))
async def test_produce(
    client: pulsemq.Client, topic: str, monkeypatch: pytest.MonkeyPatch, action: str, code: int
) -> None:
    refusals = Refusals(monkeypatch)

    async def send(*codes: int) -> tuple[int, int, int | None]:
        """Give the numbers of attempts and of producer ids, and the code that it failed with."""
        refusals.codes, refusals.asked, failure = list(codes), Counter(), None
        try:
            await client.producer().send(topic, b"v")
        except pulsemq.Refused as e:
            failure = e.code
        return refusals.asked[Command.PRODUCE], refusals.asked[Command.INIT_PRODUCER], failure

    forgotten = pulsemq.Code.UNKNOWN_PRODUCER
    match action:
        case "retry" | "retry, maybe stored":
            assert await send(code) == (2, 1, None)
            # A broker that has forgotten the producer shows what it thinks of the record.
            assert (await send(code, forgotten))[2] == (None if action == "retry" else forgotten)
        case "retry 3 times":
            assert await send(*[code] * 3) == (4, 1, None)
            assert await send(*[code] * 9) == (4, 1, code)
        case "renumber" | "renumber if not stored":
            assert await send(code) == (2, 2, None)
        case "succeed":
            assert await send(code) == (1, 1, None)
        case "look up the topic":
            assert await send(*[code] * 9) == (2, 1, code)
        case _:  # also a single record that is to blame
            assert await send(code) == (1, 1, code)


@pytest.mark.parametrize(("action", "code"), rows(1))
async def test_read(
    client: pulsemq.Client, topic: str, monkeypatch: pytest.MonkeyPatch, action: str, code: int
) -> None:
    await client.producer().send(topic, b"v")
    Refusals(monkeypatch).codes = [code]
    consumer = client.consumer(topic)
    if action in ("retry", "look up the topic", "rewind"):
        assert (await anext(consumer)).value == b"v"
        return
    with pytest.raises(pulsemq.PartitionError) as told:
        await anext(consumer)
    assert (told.value.stopped, told.value.code) == (True, code)
