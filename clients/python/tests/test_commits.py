"""Explicit commits and handovers, in simulated time."""

import asyncio
from contextlib import nullcontext, suppress
from typing import Any

import pytest
from scripted_group import Group
from simulation import Nodes, simulate

from pulsemq import Client, Refused
from pulsemq._protocol.commit_offset import CommitOffsetRequest
from pulsemq._tasks import within


@pytest.mark.parametrize("interval", [None, 1])
@pytest.mark.parametrize("empty_read", [False, True])
@pytest.mark.parametrize("obstacle", [None, "successor", "callback"])
def test_a_commit_after_close_is_stored_or_fails(
    interval: float | None, empty_read: bool, obstacle: str | None
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, on_revoked = Group(nodes, 2), (lambda _: None) if obstacle == "callback" else None
        consumer = await group.join(client, 3, commit_interval=interval, on_revoked=on_revoked)
        for _ in range(2):
            await consumer.poll(3)
        await consumer.close()
        assert group.offsets.get(1, 0) == 0
        if empty_read:
            assert await consumer.poll() == []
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
        async for _ in consumer:
            closing = asyncio.create_task(consumer.close())
            await asyncio.sleep(0.01)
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
        await consumer.poll(1)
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
        await consumer.poll(1)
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


@pytest.mark.parametrize(
    ("ending", "seconds"), [("commit", 10), ("deadline", 45), ("idle read", 11)]
)
def test_a_rebalance_waits_for_a_manual_commit(
    ending: str, seconds: float, caplog: pytest.LogCaptureFixture
) -> None:
    async def poll_for(consumer: Any, seconds: float) -> None:
        for _ in range(round(seconds * 2)):
            await within(0.5, consumer.poll())

    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        group.offsets[0] = 0
        consumer = await group.join(client, 3, commit_interval=None)
        await consumer.poll(3)
        group.assign()
        await poll_for(consumer, seconds - 1)
        assert consumer.positions()
        if ending == "commit":
            await consumer.commit()
        await (within(2, consumer.poll()) if ending == "idle read" else poll_for(consumer, 2))
        assert not consumer.positions()
        assert group.offsets == {0: 3 if ending == "commit" else 0}
        assert ("has moved before its messages" in caplog.text) == (ending != "commit")
        assert ("was delayed by messages" in caplog.text) == (ending == "deadline")

    simulate(test)


def test_a_poll_that_times_out_after_a_second_ends_the_wait_for_a_commit() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        group.offsets[0] = 0
        consumer = await group.join(client, 3, commit_interval=None)
        await consumer.poll(3)
        await within(1, consumer.poll())  # it was idle before the rebalance, so it doesn't count
        group.assign()
        await within(0.5, consumer.poll())
        assert consumer.positions()
        for _ in range(3):
            await within(1, consumer.poll())
        assert not consumer.positions()

    simulate(test)


@pytest.mark.parametrize("reason", ["never commits", "callback"])
def test_a_rebalance_does_not_wait_for_a_commit_that_may_never_come(reason: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, on_revoked = Group(nodes), (lambda _: None) if reason == "callback" else None
        group.offsets |= {0: 0} if on_revoked else {}
        consumer = await group.join(client, 3, commit_interval=None, on_revoked=on_revoked)
        await consumer.poll(3)
        group.assign()
        await within(0.5, consumer.poll())
        assert group.stable
        await consumer.commit()  # an earlier poll's messages don't make it fail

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


@pytest.mark.parametrize("stored", [{}, {0: 0}])
def test_a_stored_start_does_not_make_a_rebalance_wait(stored: dict[int, int]) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        group.offsets |= stored
        consumer = await group.join(client, 3, start="latest", commit_interval=None)
        await consumer.poll(3)
        group.assign()
        await within(0.5, consumer.poll())
        assert group.stable

    simulate(test)
