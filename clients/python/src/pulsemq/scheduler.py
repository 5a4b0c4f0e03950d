"""Delayed messages and recurring schedules."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Literal, NamedTuple, get_args

from pulsemq import _attributes, _headers
from pulsemq._arguments import to_bytes
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster
from pulsemq._protocol.alter_schedule import AlterScheduleRequest, AlterScheduleResponse
from pulsemq._protocol.cancel_scheduled import (
    CancelScheduledRequest,
    CancelScheduledResponse,
    ScheduledMatch,
)
from pulsemq._protocol.describe_scheduled import DescribeScheduledRequest, DescribeScheduledResponse
from pulsemq._protocol.describe_topic import DescribeTopicRequest, DescribeTopicResponse
from pulsemq._protocol.shared import RecurringSchedule, ScheduledHeader, ScheduledMessage
from pulsemq._wire import Message
from pulsemq.errors import Code, Refused
from pulsemq.options import require_one_of
from pulsemq.record import Header

CatchUp = Literal["latest", "all", "none"]  # in the order of their numbers


class WaitingRecord(NamedTuple):
    """A delayed message that is not due yet. If it has no partition, its key selects one."""

    due: datetime
    partition: int | None
    key: bytes | None
    value: bytes
    headers: tuple[Header, ...]


class Schedule(NamedTuple):
    """A recurring schedule and its next message."""

    name: str
    cron: str
    time_zone: str
    catch_up: CatchUp
    next: WaitingRecord


class Scheduled(NamedTuple):
    """One page of a topic's delayed messages.

    Attributes:
        waiting: The total number of delayed messages. It may briefly include canceled ones.
        cursor: Identifies the next page. It is empty on the last page.
        schedules: The recurring schedules. Only the first page has them.
    """

    waiting: int
    records: list[WaitingRecord]
    cursor: bytes
    schedules: list[Schedule]


class Scheduler:
    """Manages one topic's delayed messages and schedules.

    Calls are retried until the request timeout.
    """

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._cluster, self._topic, self._name = cluster, topic, _attributes.SCHEDULE_PREFIX + topic

    async def cancel_by_key(self, *keys: bytes | str) -> None:
        """Cancel the messages that are not due yet and have one of the keys (up to 1,000)."""
        await self._cancel([ScheduledMatch(False, to_bytes("key", key)) for key in keys])

    async def cancel_by_id(self, *ids: str) -> None:
        """Cancel the messages that are not due yet and have one of the IDs (up to 1,000)."""
        await self._cancel([ScheduledMatch(True, one.encode()) for one in ids])

    async def _cancel(self, matches: list[ScheduledMatch]) -> None:
        if matches:
            await self._ask(
                lambda t: CancelScheduledRequest(t, matches, 0), CancelScheduledResponse
            )

    async def describe(self, limit: int = 100, cursor: bytes = b"") -> Scheduled:
        """Return a page of up to 1,000 delayed messages, sorted by delivery time.

        A limit of 0 does not require the consume permission.
        """
        if not await self._in_use():
            return Scheduled(0, [], b"", [])
        page = await self._ask(
            lambda t: DescribeScheduledRequest(t, limit, cursor), DescribeScheduledResponse
        )
        ways = get_args(CatchUp)
        schedules = [
            Schedule(s.name, s.cron, s.time_zone, ways[s.catch_up], _waiting(s.message))
            for s in page.schedules
        ]
        records = [_waiting(message) for message in page.messages]
        return Scheduled(page.waiting, records, bytes(page.cursor), schedules)

    async def set_schedule(
        self,
        name: str,
        cron: str,
        value: bytes | str,
        *,
        time_zone: str = "",
        catch_up: CatchUp = "latest",
        key: bytes | str = b"",
        headers: _headers.Headers = (),
        partition: int | None = None,
        priority: int = 0,
    ) -> datetime:
        """Create or replace a cron schedule and return its next run time.

        That time changes only with the expression or time zone (UTC by default), so every
        instance of an application can call this at startup. catch_up selects which of the runs
        missed during downtime are delivered.
        """
        require_one_of("catch_up", catch_up, *get_args(CatchUp))
        listed = _headers.own(headers) + _attributes.encode(priority=priority)
        pairs = [ScheduledHeader(header.encode(), content or b"") for header, content in listed]
        number = -1 if partition is None else partition
        message = ScheduledMessage(0, number, to_bytes("key", key), to_bytes("value", value), pairs)
        way = get_args(CatchUp).index(catch_up)
        answer = await self._alter(False, RecurringSchedule(name, cron, time_zone, way, message))
        return _time(answer.next_due_ms)

    async def delete_schedule(self, name: str) -> bool:
        """Delete a recurring schedule and return whether it existed."""
        named = RecurringSchedule(name, "", "", 0, ScheduledMessage(0, -1, b"", b"", []))
        return await self._in_use() and (await self._alter(True, named)).existed

    async def _alter(self, remove: bool, s: RecurringSchedule) -> AlterScheduleResponse:
        return await self._ask(
            lambda t: AlterScheduleRequest(t, remove, s, 0), AlterScheduleResponse
        )

    async def _in_use(self) -> bool:
        """Say whether the schedule topic exists, without making it as METADATA would."""

        async def attempt() -> bool:
            live = await self._cluster.any()
            try:
                await live.ask(DescribeTopicRequest(self._name, bytes(16)), DescribeTopicResponse)
            except Refused as e:
                if e.code not in (Code.UNKNOWN_TOPIC, Code.INVALID_NAME):
                    raise
                await self._cluster.topic(self._topic, refresh=True)
                return False
            return True

        return await retry(attempt, self._cluster.settings.request_timeout)

    async def _ask[M: Message](self, request: Callable[[bytes], Message], kind: type[M]) -> M:
        return await self._cluster.ask_partition(self._name, 0, request, kind)


def _time(unix_ms: int) -> datetime:
    return datetime.fromtimestamp(unix_ms / 1000, UTC)


def _waiting(m: ScheduledMessage) -> WaitingRecord:
    headers = tuple((bytes(h.key).decode(errors="replace"), bytes(h.value)) for h in m.headers)
    partition = None if m.partition < 0 else m.partition
    return WaitingRecord(_time(m.due_ms), partition, bytes(m.key) or None, bytes(m.value), headers)
