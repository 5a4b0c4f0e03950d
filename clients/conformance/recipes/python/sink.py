"""The programs' settings, and their stand-in for a database. The runner controls both."""

import asyncio
import os
import socket
from collections.abc import Iterable
from typing import Any

BROKERS = os.environ["APP_BROKERS"]
CREDENTIALS = os.environ["APP_USER"], os.environ["APP_PASSWORD"]
GROUP: dict[str, Any] = {
    "session_timeout": int(os.environ["APP_SESSION_MS"]) / 1000,
    "rebalance_timeout": int(os.environ["APP_REBALANCE_MS"]) / 1000,
    "poll_interval": int(os.environ["APP_HANDLER_MS"]) / 1000,
}
QUEUE: dict[str, Any] = {"handle_timeout": int(os.environ["APP_HANDLER_MS"]) / 1000}
_ADDRESS = "127.0.0.1", int(os.environ["APP_SINK_PORT"])


def work(*values: object) -> None:
    """Do the work on the messages with these values."""
    _call("work", values)


async def work_async(*values: object) -> None:
    reader, writer = await asyncio.open_connection(*_ADDRESS)
    try:
        writer.write(_request("work", values))
        _check(await reader.readline())
    finally:
        writer.close()


def committed(*values: object) -> None:
    """Report that a commit of the messages with these values has succeeded."""
    _call("committed", values)


def _call(verb: str, values: Iterable[object]) -> None:
    with socket.create_connection(_ADDRESS) as connection, connection.makefile("rb") as replies:
        connection.sendall(_request(verb, values))
        _check(replies.readline())


def _request(verb: str, values: Iterable[object]) -> bytes:
    return f"{verb} {list(values)}\n".encode()


def _check(reply: bytes) -> None:
    if reply != b"ok\n":
        raise RuntimeError("the sink failed")
