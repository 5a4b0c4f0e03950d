"""The responding side of "Request and reply" in docs/protocol/behaviour.md."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from pulsemq._arguments import to_bytes
from pulsemq._reason import text_of
from pulsemq._tasks import log
from pulsemq.errors import Code, Error
from pulsemq.record import Header, Record

if TYPE_CHECKING:
    from pulsemq.producer import Producer

_ERROR_CHARACTERS_MAX = 1024


class Reply:
    """The reply to one request.

    Attributes:
        refusal: Why the request must be rejected, or None.
    """

    def __init__(self, request: Record, allowed: Sequence[str]) -> None:
        headers = dict(request.headers)
        self._topic = (headers.get("reply-to") or b"").decode(errors="replace")
        self._headers: list[Header] = [("correlation-id", headers.get("correlation-id"))]
        self._value: bytes | None = None
        self._partition: int | None = None
        self._expires_at: datetime | None = None
        self.refusal: str | None = None
        if (ms := headers.get("mq-expires-at")) and ms.isdigit() and len(ms) <= 13:
            self._expires_at = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=int(ms))
        if (number := headers.get("reply-partition")) is not None:
            if number.isdigit() and len(number) <= 10:
                self._partition = int(number)
            else:
                self.refusal = f"header reply-partition is {number[:20]!r}; it must be a number"
        # Without this check, a requester could write to any topic that the responder can.
        if self._topic not in allowed:
            self.refusal = f"header reply-to is {self._topic[:255]!r}; it must be one of {allowed}"

    @property
    def wanted(self) -> bool:
        """Whether the request is valid and its requester is still waiting."""
        expired = self._expires_at and self._expires_at <= datetime.now(UTC)
        return not self.refusal and not expired

    def succeed(self, value: object) -> None:
        self._value = None if value is None else to_bytes("the reply", value)

    def fail(self, error: Exception) -> None:
        log.warning("a request failed", exc_info=error)
        text = text_of(error, lambda e: str(e) or repr(e))[:_ERROR_CHARACTERS_MAX]
        self._value = None
        self._headers[1:] = [("reply-error", text.encode(errors="replace"))]

    async def send(self, producer: Producer) -> None:
        """Store the reply. Raise an error only if another attempt could succeed."""
        try:
            if self.wanted:
                await producer.send(
                    self._topic,
                    self._value,
                    headers=self._headers,
                    partition=self._partition,
                    expires_at=self._expires_at,
                )
        except Error as e:
            if e.code == Code.BATCH_TOO_LARGE and self._value:
                self.fail(Error(f"the reply is too large: {e}"))
                await self.send(producer)
            elif e.code in (Code.BATCH_TOO_LARGE, Code.INVALID_PARTITION):
                self.refusal = str(e)
            elif self.wanted:
                raise
