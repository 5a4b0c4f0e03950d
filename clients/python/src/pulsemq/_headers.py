"""The headers that are sent: "Reserved headers" in docs/protocol/behaviour.md."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pulsemq import _attributes
from pulsemq.record import Header

Headers = Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]]

_LEFT_OUT = {
    "mq-topic",
    "mq-partition",
    "mq-offset",
    "mq-timestamp",
    "mq-group",
    "mq-attempts",
    "mq-reason",
    "mq-schedule",
    *_attributes.NAMES,
}


def own(headers: Headers) -> list[Header]:
    """Give the application's own headers."""
    listed: list[Header] = []
    for name, value in headers.items() if isinstance(headers, Mapping) else headers:
        if not name.startswith("mq-"):
            listed.append((name, value.encode() if isinstance(value, str) else value))
        elif name not in _LEFT_OUT:
            raise ValueError(f"header {name!r}: the prefix mq- is reserved; choose another name")
    return listed
