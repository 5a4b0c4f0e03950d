"""Pinging silent connections."""

from unittest.mock import Mock

from pulsemq._connection import Connection, _frame
from pulsemq._failover import probe
from pulsemq._protocol.ping import PingResponse

PONG = bytes(_frame(1, PingResponse(0)))


def connect(node: int, write: Mock) -> Connection:
    live = Connection("broker", 60, 60)
    live.hello = Mock(node_id=node)
    live.connection_made(Mock(write=write))
    write.side_effect = lambda _: live.data_received(PONG)
    return live


async def test_idle_connections_share_the_pings_of_a_busy_one() -> None:
    writes = [Mock(), Mock(), Mock()]
    busy, idle, _ = connections = list(map(connect, (1, 1, 2), writes, strict=True))
    busy.listeners[1] = Mock()
    for _tick in range(12):
        assert not probe(connections)
    assert [write.call_count for write in writes] == [4, 0, 3]

    # When node 1 hangs, its idle connection stalls as soon as the busy one.
    writes[0].side_effect = writes[1].side_effect = None
    assert [probe(connections) for _tick in range(8)] == [set()] * 7 + [{1}]
    assert busy.silent_ticks == idle.silent_ticks == 8
