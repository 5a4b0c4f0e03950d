"""Fixtures that pytest loads automatically when this package is installed."""

from collections.abc import Iterator

import pytest

import pulsemq.sync
from pulsemq.testing import Broker


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "mq_broker(*settings, topics=(), nodes=1): configure the mq_broker fixture"
    )


@pytest.fixture
def mq_broker(request: pytest.FixtureRequest) -> Iterator[Broker]:
    """A new broker for this test. The mq_broker marker takes the arguments of Broker."""
    marker = request.node.get_closest_marker("mq_broker")
    with Broker(*marker.args, **marker.kwargs) if marker else Broker() as broker:
        yield broker


@pytest.fixture
def mq_client(mq_broker: Broker) -> Iterator[pulsemq.sync.Client]:
    """A blocking client that is connected to mq_broker."""
    with pulsemq.sync.connect(mq_broker.address) as client:
        yield client
