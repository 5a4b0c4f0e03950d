"""Reassembling frames from the pieces that a socket returns."""

from unittest.mock import Mock

from pulsemq._connection import Connection, _frame
from pulsemq._protocol.ping import PingRequest, PingResponse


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
