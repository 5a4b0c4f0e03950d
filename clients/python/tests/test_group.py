"""Members of groups, against a real broker's process."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

import pytest

import pulsemq
from pulsemq._tasks import within
from pulsemq.testing import Broker

LONG = 60  # seconds that are only reached when something is broken


@pytest.fixture
async def client(broker: Broker) -> AsyncIterator[pulsemq.Client]:
    async with await pulsemq.connect(broker.address) as client:
        await client.admin.create_topic("orders", 4)
        yield client


async def fill(client: pulsemq.Client, first: int, after: int) -> None:
    async with client.producer() as producer:
        for i in range(first, after):
            await producer.submit("orders", str(i), partition=i % 4)


async def read_and_ack(consumer: pulsemq.GroupConsumer) -> pulsemq.Record:
    consumer.ack(record := await anext(consumer))
    return record


class Log:
    """What applications have seen, and whom it wakes."""

    def __init__(self) -> None:
        self.seen: list[int] = []
        self.changed = asyncio.Event()

    async def until(self, holds: Callable[[], bool]) -> None:
        async with asyncio.timeout(LONG):
            while not holds():
                self.changed.clear()
                await self.changed.wait()

    async def until_seen(self, count: int) -> None:
        await self.until(lambda: len(self.seen) >= count)


class Member:
    """An application that notes what it gets."""

    def __init__(self, client: pulsemq.Client, log: Log, instance: str = "") -> None:
        self.told: list[tuple[str, int]] = []
        self.owned: set[int] = set()
        self.log = log
        self.consumer = client.group_consumer(
            "billing",
            "orders",
            on_assigned=lambda places: self.note("assigned", places),
            on_revoked=lambda places: self.note("revoked", places),
            on_lost=lambda places: self.note("lost", places),
            instance=instance,
        )
        self.task = asyncio.create_task(self.run())

    def note(self, what: str, places: list[tuple[str, int]]) -> None:
        numbers = {number for _, number in places}
        self.owned = self.owned | numbers if what == "assigned" else self.owned - numbers
        self.told.append((what, len(places)))
        self.log.changed.set()

    async def run(self) -> None:
        async for record in self.consumer:
            self.log.seen.append(int(record.value or b""))
            self.consumer.ack(record)
            self.log.changed.set()

    async def until_owned(self, count: int) -> None:
        await self.log.until(lambda: len(self.owned) == count)


async def test_share_and_take_over(client: pulsemq.Client) -> None:
    """Partitions move between members, and every record is processed once."""
    log = Log()
    first = Member(client, log)
    await first.until_owned(4)
    await fill(client, 0, 400)
    await log.until_seen(400)
    second = Member(client, log)
    await second.until_owned(2)
    assert first.owned | second.owned == {0, 1, 2, 3}
    await fill(client, 400, 800)
    await log.until_seen(800)
    await first.consumer.close()
    await first.task
    await second.until_owned(4)
    await fill(client, 800, 1200)
    await log.until_seen(1200)
    assert sorted(log.seen) == list(range(1200))
    assert first.told == [("assigned", 4), ("revoked", 2), ("revoked", 2)]
    await second.consumer.close()
    await second.consumer.close()


async def test_resumes_at_its_position(client: pulsemq.Client) -> None:
    """What was processed is committed at the end, and the record at hand only by commit."""
    async with client.producer() as producer:
        for i in range(10):
            await producer.send("orders", str(i), partition=0)
    seen = []
    for committed in (False, True, False):
        async with client.group_consumer("billing", "orders") as consumer, asyncio.timeout(LONG):
            for count in (1, 2, 3):
                seen.append(int((record := await anext(consumer)).value or b""))
                if count < 3:
                    consumer.ack(record)
            if committed:
                await consumer.commit()
    assert seen == [0, 1, 2, 2, 3, 4, 5, 6, 7]


async def test_seek(client: pulsemq.Client) -> None:
    """The application says where to begin when it is given a partition, and later."""
    await fill(client, 0, 40)

    async def skip(places: list[tuple[str, int]]) -> None:
        for topic, partition in places:
            await consumer.seek(topic, partition, 9 if partition == 2 else 10)

    consumer = client.group_consumer("billing", "orders", on_assigned=skip)
    async with consumer, asyncio.timeout(LONG):
        assert (await read_and_ack(consumer)).value == b"38"
        await consumer.seek("orders", 1, 8)
        assert [(await read_and_ack(consumer)).value for _ in range(2)] == [b"33", b"37"]


async def test_stuck_application_leaves(client: pulsemq.Client) -> None:
    """Who asks for no record loses its partitions to others, and gets some when it comes back."""
    await fill(client, 0, 4)
    told: list[str] = []
    log = Log()

    def note(what: str) -> None:
        told.append(what)
        log.changed.set()

    stuck = client.group_consumer(
        "billing",
        "orders",
        session_timeout=7,
        poll_interval=1,
        on_assigned=lambda _: note("assigned"),
        on_lost=lambda _: note("lost"),
    )
    async with stuck, asyncio.timeout(LONG):
        await anext(stuck)
        other = Member(client, Log())
        await other.until_owned(4)
        await log.until(lambda: len(told) > 1)  # the other member may take over first
        assert told == ["assigned", "lost"]
        await other.consumer.close()
        await fill(client, 4, 8)
        await anext(stuck)
        assert told == ["assigned", "lost", "assigned"]


async def test_broker_dies(broker: Broker, client: pulsemq.Client) -> None:
    """Members keep their partitions while their broker is started anew."""
    log = Log()
    member = Member(client, log)
    await member.until_owned(4)
    await fill(client, 0, 100)
    await log.until_seen(100)
    broker.kill()
    broker.start()
    await fill(client, 100, 200)
    await log.until_seen(200)
    assert sorted(log.seen) == list(range(200))
    assert member.told == [("assigned", 4)]


async def test_removed_member_rejoins(client: pulsemq.Client) -> None:
    log = Log()
    member = Member(client, log)
    await member.until_owned(4)
    await client.admin.seek_group("billing", "orders", {}, force=True)
    await log.until(lambda: member.told == [("assigned", 4), ("lost", 4), ("assigned", 4)])
    await fill(client, 0, 100)
    await log.until_seen(100)


async def test_instance_is_taken_over(client: pulsemq.Client) -> None:
    """Of two processes with one instance name the second goes on, and the first is told so."""
    first = Member(client, Log(), "till 1")
    await first.until_owned(4)
    second = Member(client, Log(), "till 1")
    await second.until_owned(4)
    async with asyncio.timeout(LONG):
        with pytest.raises(pulsemq.Refused, match="STALE_EPOCH"):
            await first.task
        with pytest.raises(pulsemq.Refused, match="STALE_EPOCH"):
            await anext(first.consumer)
    assert first.told[-1] == ("lost", 4)


async def test_rejections(client: pulsemq.Client) -> None:
    with pytest.raises(ValueError, match="topic"):
        client.group_consumer("billing")
    async with client.group_consumer("billing", "orders", session_timeout=0.001) as consumer:
        with pytest.raises(pulsemq.Refused, match="INVALID_TIMEOUT"):
            await anext(consumer)


async def test_commit_does_not_wait_for_a_node_that_is_down(
    client: pulsemq.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    await fill(client, 0, 1)
    async with client.group_consumer("g", "orders", commit_interval=None) as consumer:
        await anext(consumer)
        with monkeypatch.context() as patch:
            patch.setattr("pulsemq._dialer.Dialer.is_down", lambda *_: True)
            with pytest.raises(pulsemq.Unreachable, match="still unreachable"):
                await consumer.commit()
        await consumer.commit()


@pytest.mark.parametrize(
    ("selection", "change"),
    [("pattern", "grown"), ("pattern", "created"), ("many names", "grown"), ("names", "recreated")],
)
async def test_latest_skips_only_the_partitions_that_existed(
    client: pulsemq.Client, selection: str, change: str
) -> None:
    assigned, sent = asyncio.Event(), asyncio.Event()

    async def hold(_: object) -> None:
        assigned.set()
        await sent.wait()

    await fill(client, 0, 4)
    if change != "created":
        await client.admin.create_topic("offers", 1)
    absent = [f"absent{n}" for n in range(100 if selection == "many names" else 0)]
    names, pattern = ([], "o.*") if selection == "pattern" else ([*absent, "orders", "offers"], "")
    consumer = client.group_consumer("g", *names, pattern=pattern, start="latest", on_assigned=hold)
    async with asyncio.timeout(LONG), consumer:
        await consumer.begin()
        await assigned.wait()
        if change == "recreated":
            await client.admin.delete_topic("offers")
        if change == "grown":
            await client.admin.alter_topic("offers", partitions=2, allow_data_loss=True)
        else:
            await client.admin.create_topic("offers", 1)
        await client.producer().send("offers", "first", partition=int(change == "grown"))
        sent.set()
        records: list[pulsemq.Record] = []
        while not records:
            with suppress(pulsemq.PartitionError):  # the deleted topic stops
                records = await consumer.poll()
        assert [record.value for record in records] == [b"first"]


async def test_a_group_that_stores_its_start_reports_a_gap_once(client: pulsemq.Client) -> None:
    def join() -> pulsemq.GroupConsumer:
        return client.group_consumer("g", "readings", start="latest", commit_interval=None)

    await client.admin.create_topic("readings", 1)
    async with join() as consumer, asyncio.timeout(LONG):
        while consumer.positions() != {("readings", 0): 0}:
            await within(0.01, consumer.poll())
    await client.producer().send_batch("readings", ["deleted", "deleted", "kept"])
    await client.admin.delete_records("readings", 0, 2)
    async with join() as consumer, asyncio.timeout(LONG):
        with pytest.raises(pulsemq.PartitionError, match="continuing at offset 2"):
            await consumer.poll()
    async with join() as consumer, asyncio.timeout(LONG):
        assert [record.value for record in await consumer.poll()] == [b"kept"]
