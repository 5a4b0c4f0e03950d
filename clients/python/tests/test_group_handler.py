"""A group's handler loop. The asyncio API runs in simulated time."""

import asyncio
import signal
import threading
from contextlib import suppress
from typing import Any
from unittest.mock import patch

import pytest
from scripted_group import Group
from simulation import Nodes, simulate
from test_resuming import refusing

import pulsemq.sync
from pulsemq import Client, Code, Error, GroupConsumer, PartitionError, Record
from pulsemq._batch import Batch
from pulsemq._protocol.fetch import FetchRequest
from pulsemq._protocol.join_group import JoinGroupRequest
from pulsemq._protocol.leave_group import LeaveGroupRequest
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import within
from pulsemq.testing import Broker

LONG = 60  # seconds that are only reached when something is broken


class Handler:
    """Records its calls. A partition's first call takes the seconds in slow."""

    def __init__(self, slow: dict[int, float] | None = None, *, stubborn: bool = False) -> None:
        self._slow, self._stubborn = slow or {}, stubborn
        self.fails: set[tuple[int, int]] = set()
        self.started: list[tuple[int, int]] = []
        self.canceled = 0
        self._running: set[int] = set()

    async def __call__(self, record: Record) -> None:
        assert record.partition not in self._running, "expected one call for each partition"
        self._running.add(record.partition)
        self.started.append((record.partition, record.offset))
        work = asyncio.create_task(asyncio.sleep(self._slow.pop(record.partition, 0.01)))
        try:
            await asyncio.shield(work)
        except asyncio.CancelledError:
            self.canceled += 1
            if not self._stubborn:
                raise
            await work
        finally:
            self._running.remove(record.partition)
        if (record.partition, record.offset) in self.fails:
            self.fails.clear()
            raise ValueError("the handler failed")

    async def start(self, consumer: GroupConsumer) -> asyncio.Task[None]:
        handling = asyncio.create_task(consumer.handle(self))
        await asyncio.sleep(2)
        return handling


@pytest.mark.parametrize("batches", [False, True])
def test_a_failed_call_ends_the_loop_and_is_repeated(batches: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes), Handler()
        consumer, handler.fails = await group.join(client, 5), {(0, 3)}

        async def each(records: list[Record]) -> None:
            while records:
                await handler(records.pop(0))

        with pytest.raises(ValueError, match="the handler failed"):
            await (consumer.handle_batches(each, 2) if batches else consumer.handle(handler))
        await consumer.commit()
        first = 2 if batches else 3
        assert (group.offsets, nodes.sent(LeaveGroupRequest)) == ({0: first}, [])
        await within(2, consumer.handle(handler))
        assert [offset for _, offset in handler.started] == [0, 1, 2, 3, *range(first, 5)]
        assert group.offsets == {0: 5}

    simulate(test)


@pytest.mark.parametrize("stubborn", [False, True])
def test_a_hung_call_delays_no_other_and_is_never_committed(
    stubborn: bool, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes, 3), Handler({0: 20}, stubborn=stubborn)
        consumer = await group.join(client, 5, concurrency=2)
        handling = await handler.start(consumer)
        await consumer.commit()
        assert group.offsets == {0: 0, 1: 5, 2: 5}
        await consumer.close(5)
        await asyncio.wait_for(handling, 0.1)
        await asyncio.sleep(20)
        await consumer.commit()
        assert (group.offsets, handler.canceled) == ({0: 0, 1: 5, 2: 5}, 1)
        assert "closed before its current messages were finished" in caplog.text

    simulate(test)


@pytest.mark.parametrize("ending", ["close", "cancel", "failure"])
def test_an_ending_loop_waits_for_its_calls_and_starts_no_more(ending: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes, 2), Handler({0: 10, 1: 5})
        handler.fails = {(1, 0)} if ending == "failure" else set()
        consumer = await group.join(client, 5, concurrency=3)
        handling = await handler.start(consumer)
        if ending == "close":
            await consumer.close()
        elif ending == "cancel":
            handling.cancel()
        with suppress(ValueError, asyncio.CancelledError):
            await handling
        await consumer.close(0)
        assert (handler.started, handler.canceled) == ([(0, 0), (1, 0)], 0)
        assert group.offsets == {0: 1, 1: int(ending != "failure")}
        assert handling.cancelled() == (ending == "cancel")

    simulate(test)


def test_a_second_cancellation_interrupts_the_call() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        handler = Handler({0: 100})
        consumer = await Group(nodes).join(client, 1)
        handling = await handler.start(consumer)
        for _ in range(2):
            handling.cancel()
            await asyncio.sleep(1)
        assert (handling.cancelled(), handler.canceled) == (True, 1)
        assert (await anext(consumer)).offset == 0

    simulate(test)


@pytest.mark.parametrize(("seconds", "stubborn"), [(40, False), (60, False), (60, True)])
def test_a_rebalance_waits_for_a_call_until_its_deadline(
    seconds: float, stubborn: bool, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes), Handler({0: seconds}, stubborn=stubborn)
        handling = await handler.start(await group.join(client, 2, concurrency=2))
        group.assign(0, owner_epoch=2)
        await asyncio.sleep(70)
        late = seconds > 45
        assert [offset for _, offset in handler.started] == ([0, 0, 1] if late else [0, 1])
        assert (handler.canceled, "has moved before" in caplog.text) == (late, late)
        assert (group.offsets, handling.done()) == ({0: 2}, False)

    simulate(test)


class HangingHandler:
    """Its calls for partition 0 ignore their cancellation, and wait for the test to end them."""

    def __init__(self) -> None:
        self.calls: list[asyncio.Future[None]] = []

    async def __call__(self, record: Record) -> None:
        if record.partition == 0:
            outcome = asyncio.get_running_loop().create_future()
            self.calls.append(outcome)
            with suppress(asyncio.CancelledError):
                await asyncio.shield(outcome)
            await outcome


@pytest.mark.parametrize("fails", [False, True])
def test_a_hung_call_is_repeated_and_its_late_result_is_ignored(fails: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes), HangingHandler()
        consumer = await group.join(client, 2, concurrency=3, poll_interval=60)
        handling = asyncio.create_task(consumer.handle(handler))
        await asyncio.sleep(90)
        old, new = handler.calls
        if fails:
            old.set_exception(ValueError("the socket is dead"))
        else:
            old.set_result(None)
        await asyncio.sleep(5)
        assert (len(handler.calls), group.offsets.get(0, 0), handling.done()) == (2, 0, False)
        new.set_result(None)
        await asyncio.sleep(5)
        assert (len(handler.calls), group.offsets[0]) == (3, 1)
        handler.calls[2].set_result(None)

    simulate(test)


def test_two_hung_calls_block_only_their_partition(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes, 2), HangingHandler()
        consumer = await group.join(client, 1, concurrency=3, poll_interval=5)
        handling = asyncio.create_task(consumer.handle(handler))
        await asyncio.sleep(60)
        group.logs.append(1, b"v")
        await asyncio.sleep(5)
        assert (len(nodes.sent(JoinGroupRequest)), len(nodes.sent(LeaveGroupRequest))) == (3, 2)
        assert (len(handler.calls), group.offsets.get(0, 0), group.offsets[1]) == (2, 0, 2)
        assert caplog.text.count("two calls of a partition are hung") == 1
        handler.calls[0].set_result(None)
        await asyncio.sleep(2)
        assert (len(handler.calls), handling.done()) == (3, False)
        for call in handler.calls[1:]:
            call.set_result(None)

    simulate(test)


@pytest.mark.parametrize("loop_fails", [False, True])
def test_a_consumer_that_can_start_no_call_stays_out_of_its_group(loop_fails: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes, 2)
        handler = Handler({0: 20, 1: 1 if loop_fails else 20}, stubborn=True)
        handler.fails = {(1, 0)} if loop_fails else set()
        handling = await handler.start(await group.join(client, 1, concurrency=2, poll_interval=5))
        await asyncio.sleep(15)
        assert len(nodes.sent(JoinGroupRequest)) == len(nodes.sent(LeaveGroupRequest)) == 1
        with suppress(ValueError):
            await within(10, handling)

    simulate(test)


def test_only_errors_that_need_a_decision_end_the_loop() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, handler = Group(nodes), Handler()
        handling = await handler.start(await group.join(client, 0, reset="stop"))
        with refusing(nodes, Code.NOT_ALLOWED, FetchRequest):
            group.logs.push(0, Failure(Code.NOT_ALLOWED, ""))
            await asyncio.sleep(20)
        group.logs.append(0)
        await asyncio.sleep(20)
        assert (handler.started, handling.done()) == ([(0, 0)], False)
        group.logs.push(0, Failure(Code.CORRUPT_RECORD, ""))
        with pytest.raises(PartitionError, match="until you call seek"):
            await handling

    simulate(test)


def test_a_denied_first_join_ends_the_loop() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        Group(nodes)
        with refusing(nodes, Code.NOT_ALLOWED, JoinGroupRequest), pytest.raises(Error):
            await client.group_consumer("g", "t").handle(print)

    simulate(test)


def test_a_handler_may_commit_seek_and_close_but_not_read() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, stored = Group(nodes), list[tuple[int, int]]()
        consumer = await group.join(client, 5, commit_interval=None)

        async def handler(record: Record) -> None:
            await consumer.commit()
            stored.append((record.offset, group.offsets[0]))
            for read in consumer.poll(), consumer.handle(print):
                with pytest.raises(Error, match="can't share its consumer"):
                    await read
            if record.offset == 1:
                await consumer.seek("t", 0, 3)
            elif record.offset == 3:
                await consumer.close()

        await consumer.handle(handler)
        assert (stored, group.offsets) == ([(0, 0), (1, 1), (3, 3)], {0: 3})
        await consumer.commit()
        assert group.offsets == {0: 4}

    simulate(test)


@pytest.mark.parametrize("ending", ["close", "rebalance"])
@pytest.mark.parametrize(("call", "stored"), [(None, 0), ("commit", 1), ("ack", 3)])
def test_a_handler_in_manual_mode_commits_nothing_by_returning(
    ending: str, call: str | None, stored: int
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(record: Record) -> None:
            if call == "ack":
                consumer.ack(record)
            elif call == "commit" and record.offset == 1:
                await consumer.commit()

        group = Group(nodes)
        consumer = await group.join(client, 3, commit_interval=None)
        handling = asyncio.create_task(consumer.handle(handler))
        await asyncio.sleep(5)
        assert group.offsets.get(0, 0) == stored
        if ending == "rebalance":
            group.assign()
            await asyncio.sleep(5)
        await consumer.close()
        await handling
        assert group.offsets.get(0, 0) == stored

    simulate(test)


async def test_concurrent_calls_decode_each_batch_once(client: Client, topic: str) -> None:
    await client.admin.alter_topic(topic, partitions=3)
    messages = [pulsemq.Message("v", partition=n % 3) for n in range(300)]
    await client.producer().send_batch(topic, messages)
    consumer, seen = client.group_consumer(topic, topic, concurrency=3), list[Record]()

    async def handler(record: Record) -> None:
        await asyncio.sleep(0.001)
        seen.append(record)
        if len(seen) == 300:
            await consumer.close()

    with patch.object(Batch, "records", autospec=True, side_effect=Batch.records) as decode:
        await asyncio.wait_for(consumer.handle(handler), LONG)
    assert [r.offset for r in sorted(seen, key=lambda r: r.partition)] == [*range(100)] * 3
    assert decode.call_count < 30


async def test_the_loop_survives_an_abort_and_a_recreated_topic(client: Client, topic: str) -> None:
    consumer, seen = client.group_consumer(topic, topic), list[object]()

    async def handler(record: Record) -> None:
        seen.append(record.value)
        if record.value == b"new":
            await consumer.close()
        elif len(seen) == 1:
            with suppress(ValueError):
                async with client.transaction() as tx:
                    tx.ack(record, consumer)
                    raise ValueError
        else:
            repeated.set()

    repeated, handling = asyncio.Event(), asyncio.create_task(consumer.handle(handler))
    async with asyncio.timeout(LONG):
        await client.producer().send(topic, "old")
        await repeated.wait()
        await client.admin.delete_topic(topic)
        await client.admin.create_topic(topic, 1)
        await client.producer().send(topic, "new")
        await handling
    assert seen == [b"old", b"old", b"new"]


@pytest.mark.parametrize("ending", ["close", "signal", "hung", "exception", "exit"])
async def test_a_blocking_loop_commits_only_the_calls_that_returned(
    shared_broker: Broker, client: Client, topic: str, ending: str
) -> None:
    await client.producer().send_batch(topic, ["0", "1", "2"])
    closing, released = threading.Event(), threading.Event()

    def close(*_: object) -> None:
        consumer._loop.post(lambda: asyncio.get_running_loop().call_later(0.1, closing.set))
        consumer.close(0.1 if ending == "hung" else LONG)

    def handler(record: Record) -> None:
        if record.offset == 0:
            return
        if ending == "close":
            consumer.close()
        elif ending in ("signal", "hung"):
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)
            (released if ending == "hung" else closing).wait(LONG)
        else:
            raise SystemExit if ending == "exit" else ValueError

    previous, raised = signal.signal(signal.SIGUSR1, close), list[Any]()
    with pulsemq.sync.connect(shared_broker.address) as blocking:
        try:
            with blocking.group_consumer(topic, topic) as consumer:
                consumer.handle(handler)
        except (ValueError, SystemExit) as e:
            raised.append(type(e))
    signal.signal(signal.SIGUSR1, previous)
    released.set()
    assert raised == {"exception": [ValueError], "exit": [SystemExit]}.get(ending, [])
    record = await anext(client.group_consumer(topic, topic))
    assert record.offset == (2 if ending in ("close", "signal") else 1)


@pytest.mark.parametrize("batches", [False, True])
def test_a_backlog_does_not_starve_another_partition(batches: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes, 2)
        consumer = await group.join(client, 0)
        for _ in range(300):
            group.logs.append(0, b"v")
        seen: list[tuple[int, int]] = []

        async def one(record: Record) -> None:
            seen.append((record.partition, record.offset))
            await asyncio.sleep(0.05)

        async def each(records: list[Record]) -> None:
            for record in records:
                await one(record)

        handling = asyncio.create_task(
            consumer.handle_batches(each, 4) if batches else consumer.handle(one)
        )
        await asyncio.sleep(0.2)
        group.logs.append(1, b"v")
        await asyncio.sleep(1.5)
        assert (1, 0) in seen
        await asyncio.sleep(15)
        assert [offset for partition, offset in seen if partition == 0] == [*range(300)]
        await consumer.close()
        await handling

    simulate(test)


@pytest.mark.parametrize("concurrency", [1, 4])
@pytest.mark.parametrize("batches", [False, True])
def test_other_work_in_each_turn_does_not_slow_a_handler(batches: bool, concurrency: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        consumer = await Group(nodes, 3).join(client, 40, concurrency=concurrency)
        await asyncio.sleep(1)
        seen: list[object] = []
        loop = consumer.handle_batches(seen.append, 1) if batches else consumer.handle(seen.append)
        handling, turns = asyncio.create_task(loop), 0
        while len(seen) < 120:
            turns += 1
            assert turns <= 5, f"expected 120 messages in 5 turns, but got {len(seen)}"
            nodes._clock.now += 0.02
            await asyncio.sleep(0)
        await consumer.close()
        await handling

    simulate(test)
