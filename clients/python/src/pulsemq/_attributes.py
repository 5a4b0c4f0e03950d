"""Ids, times and priorities: "Attributes of messages" in docs/protocol/behaviour.md."""

from datetime import UTC, datetime, timedelta

from pulsemq.record import Header

NAMES = frozenset({"mq-id", "mq-deliver-at", "mq-delay", "mq-expires-at", "mq-priority"})
FLAGGED = NAMES | {"mq-group"}  # the broker reads these only in a batch with the attributes flag
OPTIONS = {"mq-expires-at": ["ttl", "expires_at"], "mq-priority": ["priority"]}
SCHEDULE_PREFIX = "__pulsemq.scheduled."

_ID_BYTES_MAX, _PRIORITY_MAX, _MS_MAX = 255, 3, 9 * 10**12
_EPOCH, _MS = datetime.fromtimestamp(0, UTC), timedelta(milliseconds=1)


def encode(
    *,
    id: str | None = None,
    deliver_at: datetime | None = None,
    delay: float | timedelta = 0,
    expires_at: datetime | None = None,
    ttl: float | timedelta = 0,
    priority: int = 0,
) -> list[Header]:
    if (deliver_at and delay) or (expires_at and ttl):
        raise ValueError("cannot combine deliver_at with delay, or expires_at with ttl")
    if id and not isinstance(id, str):
        raise TypeError(f"id has type {type(id).__name__}; it must be str")
    if id and len(id.encode()) > _ID_BYTES_MAX:
        raise ValueError(f"id is {len(id.encode())} bytes long; the limit is {_ID_BYTES_MAX}")
    if priority not in range(_PRIORITY_MAX + 1):
        raise ValueError(f"priority is {priority}; it must be between 0 and {_PRIORITY_MAX}")
    at, wait = _time("deliver_at", deliver_at), span("delay", delay)
    end = _time("expires_at", expires_at)
    if ttl:
        end = (at or _time("now", datetime.now(UTC)) + wait) + span("ttl", ttl)
    numbers = {"mq-deliver-at": at, "mq-delay": wait, "mq-expires-at": end, "mq-priority": priority}
    named: list[Header] = [("mq-id", id.encode())] if id else []
    return named + [(name, b"%d" % number) for name, number in numbers.items() if number]


def span(name: str, seconds: float | timedelta) -> int:
    """Convert a duration to milliseconds, rounding up."""
    if isinstance(seconds, timedelta):
        seconds = seconds.total_seconds()
    if not isinstance(seconds, int | float):
        raise TypeError(f"{name} is {seconds!r}; it must be a number of seconds or a timedelta")
    if not 0 <= seconds * 1000 <= _MS_MAX:
        raise ValueError(f"{name} is {seconds}; it must be 0 to {_MS_MAX // 1000} seconds")
    return _rounded_up(timedelta(seconds=seconds))


def _time(name: str, time: datetime | None) -> int:
    if time is None:
        return 0
    if not isinstance(time, datetime):
        raise TypeError(f"{name} is {time!r}; it must be a datetime")
    if time.tzinfo is None or time - _EPOCH > _MS_MAX * _MS:
        raise ValueError(f"{name} is {time}; it must have a time zone and be before 2255")
    return max(_rounded_up(time - _EPOCH), 1)


def _rounded_up(duration: timedelta) -> int:
    return -(-duration // _MS)
