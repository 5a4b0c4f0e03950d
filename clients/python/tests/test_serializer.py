"""The JSON serializer."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal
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
    [None, b"", b"secret", b"[]", b"{}", b'{"size":"L","price":[]}', b'{"size":"S","price":"1"}'],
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


@dataclass
class Paid:
    order: str


@dataclass
class Refunded:
    order: str
    reason: str


@dataclass
class Shipped:
    order: str


@dataclass
class Delayed:
    order: str
    days: int = 1


@dataclass
class Tagged:
    type: Literal["paid"]
    order: str


@dataclass
class Other:
    type: str
    order: str
    note: str = ""


class Card(BaseModel):
    type: Literal["card"] = "card"
    total: Decimal = Decimal(0)
    extra: Any = None


class Cash(BaseModel):
    type: Literal["cash"] = "cash"


Payment = Annotated[Card | Cash, Field(discriminator="type")]


@dataclass
class Receipt:
    payment: Payment | None
    size: Annotated[Literal[Size.LARGE], "a note"]


REFUND = b'{"type":"refunded","order":"o","reason":"r"}'
LONG = "1.234567890123456789012345678901234567890"


@pytest.mark.parametrize(
    ("kind", "value", "wanted"),
    [
        (Paid | Refunded, REFUND, Refunded("o", "r")),
        (Refunded | Paid, REFUND, Refunded("o", "r")),
        (Refunded | Paid, b'{"order":"o","new":1}', Paid("o")),
        (pulsemq.Json(Refunded | Paid, fallback=True), b'{"order":"o","reason":null}', Paid("o")),
        (
            pulsemq.Json(Refunded | Delayed | Paid, fallback=True),
            b'{"order":"o","reason":1,"days":null}',
            Paid("o"),
        ),
        (Card | Paid, b'{"type":"card","total":[],"order":"o"}', Paid("o")),
        (
            pulsemq.Json(list[Refunded | Paid], fallback=True),
            b'[{"order":"o","reason":1}]',
            [Paid("o")],
        ),
        (Delayed | Paid, b'{"order":"o"}', Paid("o")),
        (Paid | Delayed, b'{"order":"o","new":1}', Paid("o")),
        (Delayed | Paid, b'{"order":"o","new":1}', Paid("o")),
        (Paid | Delayed, b'{"order":"o","days":2,"new":1}', Delayed("o", 2)),
        (Tagged | Other, b'{"type":"paid","order":"o","new":1}', Tagged("paid", "o")),
        (Other | Tagged, b'{"type":"paid","order":"o","note":"n"}', Tagged("paid", "o")),
        (Tagged | Other, b'{"type":"lost","order":"o"}', Other("lost", "o")),
        (Paid | dict[str, Any], b'{"order":"o"}', Paid("o")),
        (list[Paid] | list[Refunded], b"[%s]" % REFUND, [Refunded("o", "r")]),
        (Card | Cash, b'{"type":"cash","total":1}', Cash()),
        (Payment, b'{"type":"cash"}', Cash()),
        (Receipt, b'{"payment":{"type":"cash"},"size":"L"}', Receipt(Cash(), Size.LARGE)),
        (Decimal, b"19.90", Decimal("19.90")),
        (Item, b'{"size":"L","price":1}', Item(Size.LARGE, Decimal(1))),
        (dict[str, Decimal], b'{"a":3.14}', {"a": Decimal("3.14")}),
        (
            Payment,
            f'{{"type":"card","total":{LONG},"extra":0.10000000000000001}}'.encode(),
            Card(total=Decimal(LONG), extra=0.1),
        ),
        (Decimal | float, b"1.5", 1.5),
        (Decimal | str, b'"free"', "free"),
        (dict, b'{"a":[1.5]}', {"a": [1.5]}),
        (str, b'"o-7"', "o-7"),
        (str, b"o-7", "o-7"),
        (str, b"19.90", "19.90"),
        (str, b"", ""),
        (str | None, b"o-7", "o-7"),
        (str | None, b"null", None),
    ],
)
def test_decodes(kind: object, value: bytes, wanted: object) -> None:
    assert repr(record(value).decode(kind)) == repr(wanted)


@pytest.mark.parametrize(
    ("kind", "value", "reason"),
    [
        (Paid | Shipped, b'{"order":"secret"}', "could be Paid or Shipped; give each class a tag"),
        (Paid | Refunded, b'{"order":"secret","reason":null}', "could be Paid or Refunded"),
        (list[Paid | Shipped] | None, b'[{"order":"secret"}]', "could be Paid or Shipped"),
        (Refunded | Paid, b'{"order":"secret","reason":null}', "is an invalid Refunded"),
        (Card | Cash, b"{}", "could be Card or Cash"),
        (Card | Cash, b'{"type":"secret"}', "not a valid Card or Cash"),
        (Payment, b'{"type":"secret"}', "ValidationError"),
        (Literal[1], b"true", "must be one of"),
        (int, b"1.5", "must be int"),
        (str, b'{"order":"secret"}', "must be str"),
        (str, b"\xff", "UnicodeDecodeError"),
        (str, None, "the value is null"),
    ],
)
def test_does_not_guess(kind: object, value: bytes | None, reason: str) -> None:
    with pytest.raises(pulsemq.Undecodable, match=reason) as raised:
        record(value).decode(kind)
    assert "secret" not in str(raised.value)


def test_a_fallback_must_be_explicit() -> None:
    @dataclass
    class Refund(Paid):
        cents: int

    invalid, kind = record(b'[{"order":"o","cents":"ten"}]'), list[Refund | Paid]
    with pytest.raises(pulsemq.Undecodable, match=r"an invalid Refund; .* Paid, .*fallback=True"):
        invalid.decode(kind)
    assert invalid.decode(pulsemq.Json(kind, fallback=True)) == [Paid("o")]
    assert record(b'[{"order":"o"}]').decode(kind) == [Paid("o")]
