"""Reassembling frames and completing requests."""

import asyncio
from unittest.mock import Mock

import pytest

import pulsemq
from pulsemq._connection import Connection, _frame
from pulsemq._protocol.metadata import MetadataRequest, MetadataResponse, TopicSelection
from pulsemq._protocol.ping import PingRequest, PingResponse
from pulsemq.testing import Broker


async def test_each_frame_is_handled_as_soon_as_it_is_complete() -> None:
    pings = b"".join(_frame(i, PingRequest(i)) for i in range(5))
    pongs = [_frame(i, PingResponse(i)) for i in range(5)]
    for size in range(1, len(pings) + 1):
        connection, transport = Connection("broker", 60, 60), Mock()
        connection.connection_made(transport)
        for at in range(0, len(pings), size):
            connection.data_received(pings[at : at + size])
            complete = (at + size) * 5 // len(pings)
            assert [call.args[0] for call in transport.write.call_args_list] == pongs[:complete]


async def test_on_done_runs_at_once_after_a_response_and_later_after_a_failure() -> None:
    connection, on_done = Connection("broker", 60, 60), Mock()
    connection.connection_made(Mock(is_closing=lambda: False))
    for _ in range(3):
        connection.ask(PingRequest(0), PingResponse, on_done=on_done)
    connection.data_received(bytes(_frame(1, PingResponse(0))))
    connection.connection_lost(None)
    connection.ask(PingRequest(0), PingResponse, on_done=on_done)
    assert on_done.call_count == 1
    await asyncio.sleep(0)
    assert on_done.call_count == 4


async def test_a_watch_does_not_delay_a_request_that_needs_the_whole_window() -> None:
    connection, transport = Connection("broker", 60, 60), Mock(is_closing=lambda: False)
    connection.connection_made(transport)  # before HELLO, every request needs the whole window
    watch = MetadataRequest(TopicSelection.IDS, [], [], b"", 0, watch_epoch=1)
    connection.ask(watch, MetadataResponse)
    for _ in range(2):
        connection.ask(PingRequest(0), PingResponse)
    assert transport.write.call_count == 2
    connection.data_received(bytes(_frame(1, MetadataResponse(1, "c", [], [], b""))))
    assert transport.write.call_count == 2
    connection.data_received(bytes(_frame(2, PingResponse(0))))
    assert transport.write.call_count == 3


@pytest.mark.parametrize(("version", "accepted"), [("0.8.1", False), ("0.9.0", True)])
async def test_an_old_broker_is_refused(
    shared_broker: Broker, monkeypatch: pytest.MonkeyPatch, version: str, accepted: bool
) -> None:
    greet = Connection.greet

    async def greet_with_version(live: Connection, name: str) -> None:
        await greet(live, name)
        live.hello.broker_version = version

    monkeypatch.setattr(Connection, "greet", greet_with_version)
    async with asyncio.timeout(60):
        if accepted:
            await (await pulsemq.connect(shared_broker.address)).close()
        else:
            with pytest.raises(pulsemq.Refused, match=r"0\.8\.1; upgrade it to 0\.9"):
                await pulsemq.connect(shared_broker.address)
