"""A broker's process for the tests that need one."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import threading
import uuid
from collections import deque
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

import pulsemq

ROOT = Path(__file__).parents[3]

SMALL = [
    "--set=broker.shards=1",
    "--set=broker.reactors=1",
    "--set=broker.pin-threads=false",
    "--set=kafka.port=off",
    "--set=memory.limit=256MiB",
    "--set=storage.journal-size=16MiB",
    "--set=storage.journal-file-size=4MiB",
]


class Broker:
    """A broker on a folder of its own. It can be killed, and started again on the same port."""

    def __init__(self, program: Path, data: Path) -> None:
        self._program, self._data, self.address = program, data, "127.0.0.1:0"
        self.start()

    def start(self) -> None:
        listen = ["--listen", self.address, "--admin", "127.0.0.1:0"]
        # The broker takes PULSEMQ_ variables for settings.
        environment = {k: v for k, v in os.environ.items() if not k.startswith("PULSEMQ_")}
        self._process = subprocess.Popen(
            [str(self._program), "--data-dir", str(self._data), *listen, *SMALL],
            stderr=subprocess.PIPE,
            env=environment,
        )
        log = self._process.stderr
        assert log
        last = b""
        for last in log:
            if b'"ready"' in last:
                self.address = json.loads(last)["address"]
                # Somebody has to read on, or the broker would wait for it.
                threading.Thread(target=deque, args=(log, 0), daemon=True).start()
                return
        raise RuntimeError(f"the broker ended before it was ready: {last.decode()}")

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


@pytest.fixture(scope="session")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Give PULSEMQ_BIN, or the broker built from this repository."""
    if given := os.environ.get("PULSEMQ_BIN"):
        return Path(given)
    built = tmp_path_factory.mktemp("bin") / "pulsemq"
    subprocess.run(["go", "build", "-o", built, "./cmd/pulsemq"], cwd=ROOT, check=True)
    return built


@pytest.fixture
def broker(program: Path, tmp_path: Path) -> Iterator[Broker]:
    running = Broker(program, tmp_path / "data")
    yield running
    running.kill()


@pytest.fixture(scope="session")
def shared_broker(program: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    running = Broker(program, tmp_path_factory.mktemp("data"))
    yield running
    running.kill()


@pytest.fixture
async def client(shared_broker: Broker) -> AsyncIterator[pulsemq.Client]:
    async with await pulsemq.connect(shared_broker.address) as client:
        yield client


@pytest.fixture
async def topic(client: pulsemq.Client) -> str:
    """Give a new topic with one partition. Its name does for a group, too."""
    name = uuid.uuid4().hex
    await client.admin.create_topic(name, 1, config={"queue.backoff.ms": "1"})
    return name


@pytest.fixture
def nobody() -> Iterator[str]:
    """Give an address where nobody listens, and nobody else can."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"
