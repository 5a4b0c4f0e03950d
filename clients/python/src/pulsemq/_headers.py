"""The headers that are sent: "Reserved headers" in docs/protocol/behaviour.md."""

from __future__ import annotations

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
    "mq-schedule",
}
_SCHEDULING = {"mq-delay": "delay", "mq-deliver-at": "deliver_at"}


def encode(name: str, value: bytes | str | None) -> bytes | None:
    """Convert a header's value. The common types skip formatting the name for an error."""
    if value is None or type(value) is bytes:
        return value
    return value.encode() if isinstance(value, str) else to_bytes(f"header {name!r}", value)


def own(
    headers: Headers,
    attributes: Mapping[str, object],
    on_dropped: Callable[[str], None] = lambda _: None,
) -> list[Header]:
    """Return the application's own headers.

    on_dropped gets each forwarded attribute header whose option is not in attributes.
    """
    listed: list[Header] = []
    reserved: dict[str, object] = {}
    for name, value in headers.items() if isinstance(headers, Mapping) else headers:
        if not isinstance(name, str):
            raise TypeError(f"header name {name!r} has type {type(name).__name__}; it must be str")
        if not name.startswith("mq-"):
            listed.append((name, encode(name, value)))
        elif name in _SCHEDULING:
            raise ValueError(f"header {name!r} is reserved; pass {_SCHEDULING[name]}= instead")
        elif name in _LEFT_OUT or name in _attributes.OPTIONS:
            reserved[name] = value
        else:
            raise ValueError(f"header {name!r}: the prefix mq- is reserved; choose another name")
    for name, content in reserved.items():
        options = _attributes.OPTIONS.get(name)
        if options and not any(attributes.get(option) for option in options):
            if _is_handwritten(name, content) and "mq-topic" not in reserved:
                raise ValueError(f"header {name!r} is reserved; pass {options[0]}= instead")
            on_dropped(name)
    return listed


def _is_handwritten(name: str, value: object) -> bool:
    """A consumed value is bytes. Text can come from one only if this process has consumed one."""
    return isinstance(value, str | int | float) and name not in _attributes.consumed
