"""How a Kombu message is stored: its body is the value, and the rest is JSON in one header."""

import contextlib
import math
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from kombu.utils import json

from pulsemq.kombu._settings import warn_ignored
from pulsemq.options import SendOptions
from pulsemq.record import Record

PRIORITY_LEVELS = 4
MAX_PRIORITY_DEFAULT = 9

_HEADER = "kombu"


@dataclass
class Envelope:
    """A Kombu message without a channel."""

    body: bytes
    content_type: str | None
    content_encoding: str | None
    headers: dict[str, Any]
    properties: dict[str, Any]
    exchange: str = ""
    routing_key: str = ""

    @classmethod
    def of(cls, record: Record, queue: str) -> Envelope:
        """Decode a record. One that Kombu didn't write becomes a message with a binary body."""
        body = record.value or b""
        with contextlib.suppress(KeyError, TypeError, ValueError, RecursionError):
            found = cls(body, **json.loads(dict(record.headers)[_HEADER]))
            if isinstance(found.headers, dict) and isinstance(found.properties, dict):
                if found._is_early(record):
                    found.headers["eta"] = None
                return found
        properties = {"record_headers": dict(record.headers)}
        return cls(body, "application/data", "binary", {}, properties, "", queue)

    def record_headers(self) -> dict[str, bytes]:
        fields = {name: value for name, value in vars(self).items() if name != "body"}
        try:
            encoded = json.dumps(fields)
        except TypeError:
            # Celery passes unknown options on as properties, and AMQP would leave those out.
            fields["properties"] = {n: v for n, v in self.properties.items() if _storable(n, v)}
            encoded = json.dumps(fields)
        headers = {_HEADER: encoded.encode()}
        if self.is_task:
            # These copies let an operator find and filter tasks. The transport never reads them.
            headers["task"] = str(self.headers["task"]).encode(errors="replace")
            headers["task_id"] = str(self.headers.get("id", "")).encode(errors="replace")
        return headers

    @property
    def is_task(self) -> bool:
        return "task" in self.headers

    @property
    def is_notification(self) -> bool:
        """Whether this is an event or a remote control reply, which its sender can do without."""
        transient = self.properties.get("delivery_mode") == 1
        return transient and bool(self.exchange) and not self.is_task

    def expiry(self) -> SendOptions:
        """Return the message's TTL.

        A Celery task gets none, because a worker has to receive an expired task to record that it
        was revoked.
        """
        milliseconds = self.properties.get("expiration")
        if milliseconds is None or (self.is_task and self.headers.get("expires")):
            return {}
        return {"ttl": max(int(milliseconds), 1) / 1000}

    def add_time_zones(self) -> None:
        """Mark a task's times as UTC if they have no zone, which is how a worker reads them."""
        for name in ("eta", "expires") if self.is_task else ():
            if (time := _time(self.headers.get(name))) and not time.tzinfo:
                self.headers[name] = time.replace(tzinfo=UTC).isoformat()

    def schedule(self) -> SendOptions:
        """Return when a Celery task is due. Its ID becomes the key, so that it can be canceled."""
        due = self._due()
        if not due or due <= datetime.now(UTC):
            return {}
        return {"deliver_at": due, "key": str(self.headers.get("id"))}

    def _due(self) -> datetime | None:
        eta = _time(self.headers.get("eta")) if self.is_task else None
        if not eta:
            return None
        expires = _time(self.headers.get("expires")) or eta
        # Release 0.4 sends times without a zone, and has the worker wait for their last hours.
        return min(eta, expires) if eta.tzinfo and expires.tzinfo else None

    def _is_early(self, record: Record) -> bool:
        """Whether an operator has used "Run now". A delayed message's timestamp is its delivery."""
        due = self._due() if record.key else None
        return due is not None and record.timestamp < int(due.timestamp() * 1000)

    def level(self, max_priority: int, reverse: bool) -> int:
        """Spread the priorities from 0 to max_priority over the broker's levels."""
        priority = min(max(int(self.properties.get("priority") or 0), 0), max_priority)
        level = math.ceil(priority * (PRIORITY_LEVELS - 1) / max(max_priority, 1))
        return PRIORITY_LEVELS - 1 - level if reverse else level


def _storable(name: str, value: object) -> bool:
    try:
        json.dumps(value)
    except TypeError:
        warn_ignored("non-JSON message property", name)
        return False
    return True


def _time(text: Any) -> datetime | None:
    """Parse a time in a task's header. The worker reports one that is invalid."""
    try:
        return datetime.fromisoformat(text) if text else None
    except TypeError, ValueError:
        return None
