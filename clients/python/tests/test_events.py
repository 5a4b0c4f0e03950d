"""The events that every SDK writes: clients/conformance/events.json."""

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal

import pytest
from pydantic import RootModel

import pulsemq
import pulsemq.sync
from pulsemq.testing import Broker

WRITTEN = json.loads((Path(__file__).parents[2] / "conformance/events.json").read_bytes())
TEXT = 'Zoë "7"\n😀'


@dataclass
class Paid:
    order: str
    type: Literal["paid"] = "paid"


@dataclass
class Refunded:
    order: str
    reason: str
    type: Literal["refunded"] = "refunded"


@dataclass
class Invoice:
    total: Decimal


@dataclass
class Shipment:
    at: datetime


@dataclass
class Account:
    id: int


EVENTS: dict[str, tuple[Any, object]] = {
    "union": (Paid | Refunded, Refunded("o-7", TEXT)),
    "decimal": (Invoice, Invoice(Decimal("12345678901234567.89"))),
    "time": (Shipment, Shipment(datetime(2026, 1, 2, 3, 4, 5, 678000, UTC))),
    "integer": (Account, Account(2**53 + 1)),
    "string": (str, TEXT),
}


@pytest.mark.parametrize("name", WRITTEN)
def test_reads_every_sdk(name: str) -> None:
    kind, event = EVENTS[name]
    model: Any = RootModel
    for sdk, written in WRITTEN[name].items():
        record = pulsemq.Record("events", 0, 0, 0, None, written.encode())
        assert record.decode(kind) == event, sdk
        if kind is not str:
            assert record.decode(model[kind]).root == event, sdk


@pytest.mark.parametrize("name", WRITTEN)
async def test_writes(shared_broker: Broker, client: pulsemq.Client, topic: str, name: str) -> None:
    event, written = EVENTS[name][1], WRITTEN[name]["python"]
    await client.producer(topic).send(event)
    await client.producer(topic).send_batch([event])
    with pulsemq.sync.connect(shared_broker.address) as blocking:
        producer = blocking.producer(topic)
        producer.send(event)
        producer.submit(event).result()
        producer.send_batch([pulsemq.Message(event)])
    consumer = client.consumer(topic)
    for _ in range(5):
        record = await anext(consumer)
        assert record.value == written.encode()
        assert not record.headers


async def test_sends_plain_text_as_java_does(client: pulsemq.Client, topic: str) -> None:
    await client.producer().send(topic, TEXT)
    record = await anext(client.consumer(topic))
    assert record.value == WRITTEN["string"]["java"].encode()
