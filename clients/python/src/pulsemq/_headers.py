"""The headers that are sent: "Reserved headers" in docs/protocol/behaviour.md."""

from collections.abc import Callable, Iterable, Mapping

from pulsemq import _attributes
from pulsemq._arguments import to_bytes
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
    "mq-hops",
    "mq-schedule",
}
# Dropping one of these would silently lose a delay or deduplication. The values are their options.
_REJECTED = {"mq-delay": "delay", "mq-deliver-at": "deliver_at", "mq-id": "id"}


def encode(name: str, value: bytes | str | None) -> bytes | None:
    """Convert a header's value. The common types skip formatting the name for an error."""
    if value is None or type(value) is bytes:
        return value
    return value.encode() if isinstance(value, str) else to_bytes(f"header {name!r}", value)


def own(headers: Headers, on_attribute: Callable[[str], None] = lambda _: None) -> list[Header]:
    """Return the application's own headers. on_attribute gets each attribute that is dropped."""
    listed: list[Header] = []
    for name, value in headers.items() if isinstance(headers, Mapping) else headers:
        if not isinstance(name, str):
            raise TypeError(f"header name {name!r} has type {type(name).__name__}; it must be str")
        if not name.startswith("mq-"):
            listed.append((name, encode(name, value)))
        elif name in _REJECTED:
            raise ValueError(f"header {name!r} is reserved; pass {_REJECTED[name]}= instead")
        elif name in _attributes.NAMES:
            on_attribute(name)
        elif name not in _LEFT_OUT:
            raise ValueError(f"header {name!r}: the prefix mq- is reserved; choose another name")
    return listed
