"""The JSON serializer."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from enum import Enum
from uuid import UUID

import pytest
from pydantic import BaseModel, Field

import pulsemq


class Size(Enum):
    LARGE = "L"


class Customer(BaseModel):
    name: str = Field(alias="fullName")


@dataclass
class Item:
    size: Size
    price: Decimal


@dataclass
class Order:
    id: UUID
    placed: datetime
    customer: Customer
    items: list[Item]
    counts: dict[str, int] = field(default_factory=dict)
    note: str | None = None


def record(value: bytes | None) -> pulsemq.Record:
    return pulsemq.Record("orders", 0, 7, 0, None, value)


def test_round_trip() -> None:
    items = [Item(Size.LARGE, Decimal("0.10"))]
    order = Order(UUID(int=1), datetime(2026, 1, 2, tzinfo=UTC), Customer(fullName="Zoë"), items)
    assert record(pulsemq.Json(Order).serialize(order)).decode(Order) == order
    assert record(b'[{"size":"L","price":"0.10","new":1}]').decode(list[Item]) == items
    assert record(b'{"fullName":"Zo\\u00eb"}').decode(Customer) == order.customer


@pytest.mark.parametrize(
    "value",
    [None, b"", b"secret", b"[]", b"{}", b'{"size":"L","price":1}', b'{"size":"S","price":"1"}'],
)
def test_undecodable(value: bytes | None) -> None:
    with pytest.raises(pulsemq.Undecodable, match="offset 7 of topic 'orders'") as raised:
        record(value).decode(Item)
    assert "secret" not in str(raised.value)


def test_true_is_not_a_number() -> None:
    with pytest.raises(pulsemq.Undecodable):
        record(b"true").decode(int)


@pytest.mark.parametrize("value", [b"bytes", {1}, float("nan")])
def test_unserializable(value: object) -> None:
    with pytest.raises((TypeError, ValueError)):
        pulsemq.Json[object]().serialize(value)
