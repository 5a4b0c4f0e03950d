"""A throwaway broker for tests. With pytest, use the fixtures in pulsemq.pytest_plugin."""

import asyncio
import contextlib
import os
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Self

from pulsemq._test_api import AdminApi
from pulsemq._test_process import START_SECONDS, Node, find_program, memberships
from pulsemq.record import Record

_NODES_MAX = 7


class Broker:
    """Runs a broker on a free loopback port, with a temporary data directory.

    Args:
        settings: Broker settings, such as "memory.limit=1GiB".
        program: The broker's binary. Default: $PULSEMQ_BIN, then the one that the test extra
            installs, and then pulsemq on the PATH.
        topics: Topics to create with the broker's defaults, such as partitions.default-count.
        nodes: The number of nodes, for applications that ask for several replicas. They are
            killed and restarted together.

    Attributes:
        address: The host:port to pass to connect. Several nodes are separated by commas.
        admin_address: The host:port of the HTTP API.
    """

    def __init__(
        self,
        *settings: str,
        program: str | os.PathLike[str] | None = None,
        topics: Iterable[str] = (),
        nodes: int = 1,
    ) -> None:
        if not 1 <= nodes <= _NODES_MAX:
            raise ValueError(f"nodes is {nodes}; it must be 1 to {_NODES_MAX}")
        found = os.fspath(program or find_program())
        self._directory = tempfile.TemporaryDirectory(prefix="pulsemq")
        self._nodes = [
            Node(found, Path(self._directory.name, str(number)), address, [*own, *settings])
            for number, (address, own) in enumerate(memberships(nodes), 1)
        ]
        self.address: str = ",".join(node.address for node in self._nodes)
        try:
            self.start()
            if nodes >= 3:
                self._api.wait_for_voters(START_SECONDS)
            for topic in [topics] if isinstance(topics, str) else topics:
                self._api.create_topic(topic)
        except BaseException:
            self.close()
            raise

    @property
    def _api(self) -> AdminApi:
        return AdminApi(self.admin_address)

    def wait_until_idle(self, group: str, timeout: float = 30.0) -> None:
        """Wait until a queue group has no job that is ready, running or being dead-lettered.

        Jobs that are delayed or waiting for a retry don't count. A consumer group is idle when it
        has no lag. Raises TimeoutError. In an async test, call this with asyncio.to_thread.
        """
        try:
            self._api.wait_until_idle(group, timeout)
        except TimeoutError as e:
            with contextlib.suppress(RuntimeError):
                asyncio.get_running_loop()
                e.add_note("This call blocked the event loop. Run it with asyncio.to_thread.")
            raise

    def retry_now(self, group: str) -> int:
        """End the backoff of a queue group's failed jobs, and return their number.

        Call wait_until_idle first, so that the broker knows about the failures.
        """
        return self._api.retry_now(group)

    def messages(self, topic: str) -> list[Record]:
        """Return a topic's messages, oldest first, including finished jobs."""
        return self._api.messages(topic)

    def start(self) -> None:
        """Start the broker again after kill, with the same data and address."""
        for node, address in zip(self._nodes, self.address.split(","), strict=True):
            node.address = address  # a test may have chosen it
            node.launch()
        for node in self._nodes:
            node.wait_until_ready()
        self.address = ",".join(node.address for node in self._nodes)
        self.admin_address: str = self._nodes[0].admin_address

    def kill(self) -> None:
        """Kill the broker, as a crash would."""
        for node in self._nodes:
            node.kill()

    def restart(self) -> None:
        """Kill the broker if it is running, then start it with the same data and address."""
        self.kill()
        self.start()

    def close(self) -> None:
        """Kill the broker and delete its data."""
        self.kill()
        self._directory.cleanup()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
