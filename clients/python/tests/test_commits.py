"""Explicit commits and handovers, in simulated time."""

import asyncio
from contextlib import nullcontext, suppress
from typing import Any

import pytest
from scripted_group import Group
from simulation import Nodes, simulate

from pulsemq import Client, Refused, Unfinished
from pulsemq._protocol.commit_offset import CommitOffsetRequest
from pulsemq._tasks import within


@pytest.mark.parametrize("interval", [None, 1])
@pytest.mark.parametrize("obstacle", [None, "successor", "callback"])
def test_a_commit_after_close_is_stored_or_fails(
    interval: float | None, obstacle: str | None
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, on_revoked = Group(nodes, 2), (lambda _: None) if obstacle == "callback" else None
        consumer = await group.join(client, 3, commit_interval=interval, on_revoked=on_revoked)
        consumer.ack(await consumer.poll(3))
        await consumer.poll(3)
        await consumer.close()
        assert group.offsets.get(1, 0) == 0
        group.taken_over = obstacle == "successor"
        if not obstacle:
            await consumer.commit()
            assert group.offsets == {0: 3, 1: 3}
            group.taken_over = True
            await consumer.commit()  # nothing is new
            return
        for _ in range(2):
            with pytest.raises(Refused, match="STALE_EPOCH"):
                await consumer.commit()
        assert group.offsets.get(1, 0) == 0

    simulate(test)


@pytest.mark.parametrize("callback_commits", [False, True])
@pytest.mark.parametrize("taken_over", [False, True])
def test_a_commit_waits_for_the_final_commit_of_a_close(
    callback_commits: bool, taken_over: bool
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer: Any = await group.join(
            client, 3, on_revoked=lambda _: consumer.commit() if callback_commits else None
        )
        nodes.delays[CommitOffsetRequest], group.taken_over = 0.1, taken_over
        async for record in consumer:
            closing = asyncio.create_task(consumer.close())
            await asyncio.sleep(0.01)
            consumer.ack(record)
        await asyncio.sleep(0.01)
        async with asyncio.timeout(1):
            with pytest.raises(Refused, match="STALE_EPOCH") if taken_over else nullcontext():
                await consumer.commit()
        assert group.offsets == ({} if taken_over else {0: 1})
        await closing

    simulate(test)


def test_a_revoke_callback_does_not_commit_the_record_that_raised() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer: Any = await group.join(
            client, 3, commit_interval=None, on_revoked=lambda _: consumer.commit()
        )
        with suppress(ValueError):
            async with consumer:
                async for record in consumer:
                    if record.offset == 1:
                        raise ValueError
                    consumer.ack(record)
        assert group.offsets == {0: 1}

    simulate(test)


@pytest.mark.parametrize("interval", [None, 1])
def test_a_commit_during_the_revoke_callback_of_a_close_fails(interval: float | None) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, revoking, finish = Group(nodes), asyncio.Event(), asyncio.Event()

        async def on_revoked(_: object) -> None:
            revoking.set()
            await finish.wait()
            await consumer.commit()
            finish.clear()

        consumer = await group.join(client, 3, commit_interval=interval, on_revoked=on_revoked)
        consumer.ack(await consumer.poll(1))
        await consumer.poll(2)
        closing = asyncio.create_task(consumer.close(5))
        await revoking.wait()
        with pytest.raises(Refused, match="STALE_EPOCH"):
            await consumer.commit()
        finish.set()
        await closing
        assert not finish.is_set(), "expected the callback's own commit to succeed"
        assert group.offsets == {0: 1}

    simulate(test)


def test_a_revoke_callback_that_outlasts_the_close_does_not_commit_the_current_record() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, commits = Group(nodes), []

        async def commit_later() -> None:
            await asyncio.sleep(10)
            await consumer.commit()

        async def on_revoked(_: object) -> None:
            commits.append(asyncio.create_task(commit_later()))
            await asyncio.shield(commits[0])  # like a thread, which a close can't cancel

        consumer = await group.join(client, 3, commit_interval=None, on_revoked=on_revoked)
        consumer.ack(await consumer.poll(1))
        await consumer.poll(2)
        await consumer.close(5)
        with pytest.raises(Refused, match="STALE_EPOCH"):
            await commits[0]
        assert group.offsets == {0: 1}

    simulate(test)


@pytest.mark.parametrize("closer", ["reader", "other task"])
def test_a_close_that_abandons_a_record_warns(
    closer: str, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 3)
        async for _ in consumer:
            await (consumer.close() if closer == "reader" else asyncio.gather(consumer.close(5)))
        assert group.offsets == {0: 0}
        assert caplog.text.count("closed before its current messages were finished") == 1

    simulate(test)


@pytest.mark.parametrize("ending", ["ack", "deadline"])
def test_a_rebalance_waits_for_the_acks_of_manual_mode(
    ending: str, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 3, commit_interval=None)
        records = await consumer.poll(3)
        group.assign()
        await within(44, consumer.poll())
        assert consumer.positions()
        if ending == "ack":
            consumer.ack(records)
        await asyncio.sleep(0.01 if ending == "ack" else 2)
        assert not consumer.positions()
        assert group.offsets == ({0: 3} if ending == "ack" else {})
        assert ("has moved before its messages" in caplog.text) == (ending == "deadline")

    simulate(test)


@pytest.mark.parametrize("acks", [False, True])
def test_a_revoke_callback_replaces_the_wait_for_earlier_reads(acks: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        def on_revoked(_: object) -> None:
            if acks:
                consumer.ack(records)

        group = Group(nodes)
        consumer = await group.join(client, 3, commit_interval=None, on_revoked=on_revoked)
        records = await consumer.poll(3)
        group.assign()
        await within(0.5, consumer.poll())
        assert (group.stable, group.offsets) == (True, {0: 3} if acks else {})
        await consumer.commit()  # a moved partition's messages don't make it fail

    simulate(test)


def test_a_commit_after_the_empty_read_of_a_closed_consumer_acks_nothing() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 3)
        await consumer.poll(3)
        await consumer.close()
        assert await consumer.poll() == []
        with pytest.raises(Unfinished):
            await consumer.commit()
        assert group.offsets == {0: 0}

    simulate(test)


@pytest.mark.parametrize("given", [{}, {"commit_start": True}, {"commit_start": False}])
def test_a_start_at_the_latest_message_is_stored(
    given: dict[str, bool], caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, options = Group(nodes), {"start": "latest", "commit_interval": None}
        await (await group.join(client, 0, **options, **given)).close()
        assert group.offsets == ({0: 0} if given.get("commit_start", True) else {})
        assert not caplog.messages

    simulate(test)
