"""A broker's process for the tests that need one."""

import os
import socket
import subprocess
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import pytest

import pulsemq
from pulsemq.testing import Broker

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="session", autouse=True)
def _program(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Build the broker from this repository unless PULSEMQ_BIN is set."""
    if not os.environ.get("PULSEMQ_BIN"):
        built = tmp_path_factory.mktemp("bin") / "pulsemq"
        subprocess.run(["go", "build", "-o", built, "./cmd/pulsemq"], cwd=ROOT, check=True)
        os.environ["PULSEMQ_BIN"] = str(built)


@pytest.fixture
def broker(mq_broker: Broker) -> Broker:
    return mq_broker


@pytest.fixture(scope="session")
def shared_broker() -> Iterator[Broker]:
    with Broker() as running:
        yield running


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


@pytest.fixture(scope="session")
def pulsectl(_program: None, tmp_path_factory: pytest.TempPathFactory) -> Callable[..., str]:
    """Give a function that runs pulsectl, which is built unless it is next to the broker."""
    program = Path(os.environ["PULSEMQ_BIN"]).with_name("pulsectl")
    if not program.exists():
        program = tmp_path_factory.mktemp("bin") / "pulsectl"
        subprocess.run(["go", "build", "-o", program, "./cmd/pulsectl"], cwd=ROOT, check=True)
    home = {"HOME": str(tmp_path_factory.mktemp("home"))}  # without the developer's profiles

    def run(*arguments: str | Path) -> str:
        return subprocess.check_output([program, *arguments], env=home, text=True)

    return run
