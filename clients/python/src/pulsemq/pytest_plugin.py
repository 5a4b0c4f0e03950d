"""Fixtures that pytest loads automatically when this package is installed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import pulsemq.sync
from pulsemq.testing import Broker


@pytest.fixture
def mq_broker() -> Iterator[Broker]:
    """A new, empty broker for this test. Connect to its address."""
    with Broker() as broker:
        yield broker


@pytest.fixture
def mq_client(mq_broker: Broker) -> Iterator[pulsemq.sync.Client]:
    """A blocking client that is connected to mq_broker."""
    with pulsemq.sync.connect(mq_broker.address) as client:
        yield client
