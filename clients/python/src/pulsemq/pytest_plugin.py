"""Fixtures that pytest loads automatically when this package is installed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import pulsemq.sync
from pulsemq.testing import Broker


@pytest.fixture
def pulsemq_broker() -> Iterator[Broker]:
    """A new, empty broker for this test. Connect to its address."""
    with Broker() as broker:
        yield broker


@pytest.fixture
def pulsemq_client(pulsemq_broker: Broker) -> Iterator[pulsemq.sync.Client]:
    """A blocking client that is connected to pulsemq_broker."""
    with pulsemq.sync.connect(pulsemq_broker.address) as client:
        yield client
