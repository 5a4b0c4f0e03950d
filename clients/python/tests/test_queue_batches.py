"""Working on many jobs at a time."""

import asyncio
import threading
from typing import Any

import pytest
from waiting import WAIT, eventually

import pulsemq
import pulsemq.sync
from pulsemq.testing import Broker
from pulsemq.worker import BatchWorker

Jobs = list[pulsemq.QueueMessage]


async def fill(client: pulsemq.Client, topic: str, count: int) -> None:
    await client.producer(topic).send_batch(range(count))


async def first_unfinished(client: pulsemq.Client, topic: str) -> int:
    return (await client.admin.describe_queue(topic))[topic, 0].low_offset


@pytest.fixture
def blocking(mq_client: pulsemq.sync.Client) -> pulsemq.sync.Client:
    """Return a client whose topic "jobs" has the numbers from 0 to 9."""
    mq_client.admin.create_topic("jobs", 1, config={"queue.backoff.ms": "1"})
    mq_client.producer("jobs").send_batch(range(10))
    return mq_client


async def test_loop_acks_jobs_of_several_partitions(client: pulsemq.Client, topic: str) -> None:
    await client.admin.create_topic(topic := topic + ".wide", 3)
    await client.producer(topic).send_batch(pulsemq.Message(i, partition=i % 3) for i in range(900))
    seen: list[int] = []
    async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic) as worker:
        async for jobs in worker.batches(70):
            assert 0 < len(jobs) <= 70
            seen += [job.decode(int) for job in jobs]
            if len(seen) == 900:
                await worker.ack_batch(jobs)
                break
            worker.ack_batch(jobs, wait=False)
            jobs.clear()
    assert sorted(seen) == list(range(900))
    assert [p.low_offset for p in (await client.admin.describe_queue(topic)).values()] == [300] * 3


async def test_ack_batch_keeps_other_outcomes(client: pulsemq.Client, topic: str) -> None:
    await fill(client, topic, 6)
    async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic) as worker:
        jobs = await worker.poll_batch(100)
        jobs[1].nack()
        with pytest.raises(OSError, match="abort"):  # noqa: PT012
            async with client.transaction() as tx:
                tx.ack(jobs[4])
                await worker.ack_batch(jobs + jobs)
                raise OSError("abort")
        await worker.ack_batch([])
        retries = await worker.poll_batch(100) + await worker.poll_batch(100)
        assert {(job.value, job.attempt) for job in retries} == {(b"1", 2), (b"4", 2)}
        await worker.ack_batch(retries)
        assert await first_unfinished(client, topic) == 6


async def test_only_the_bad_job_is_dead_lettered(client: pulsemq.Client, topic: str) -> None:
    dead, topic = topic, topic + ".jobs"
    config = {"queue.backoff.ms": "1", "queue.max.deliveries": "3", "dead.letter.topic": dead}
    await client.admin.create_topic(topic, 1, config=config)
    await client.producer().send_batch(topic, ["0", "1", "bad", "3", "4"])
    done = asyncio.Queue[tuple[list[int], int]]()

    def handler(jobs: Jobs) -> None:
        attempt = jobs[0].attempt
        done.put_nowait(([jobs.pop().decode(int) for _ in range(len(jobs))], attempt))

    async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic) as worker:
        handling = asyncio.create_task(worker.handle_batches(handler, 10))
        assert sorted([await done.get() for _ in range(4)]) == [([n], 2) for n in (0, 1, 3, 4)]
        assert [r.value for r in await client.consumer(dead).poll()] == [b"bad"]
    await handling


async def test_final_attempt_runs_alone(client: pulsemq.Client, topic: str) -> None:
    await client.admin.create_topic(
        topic := topic + ".once", 1, config={"queue.max.deliveries": "1"}
    )
    await fill(client, topic, 3)
    async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic, concurrency=3) as worker:
        await worker.ack_batch(jobs := await worker.poll_batch(3))
        assert len(jobs) == 1


async def test_leases_are_renewed(client: pulsemq.Client, topic: str) -> None:
    await fill(client, topic, 50)
    async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic, ack_timeout=2) as worker:
        jobs = await worker.poll_batch(50)
        with pytest.raises(TimeoutError):  # an expired or released job would be delivered again
            await asyncio.wait_for(worker.poll_batch(50), 3)
        await worker.ack_batch(jobs)
        assert await first_unfinished(client, topic) == 50


async def test_ack_batch_reports_a_lost_lease(client: pulsemq.Client, topic: str) -> None:
    await fill(client, topic, 3)
    worker = client.queue_consumer(topic, topic, ack_timeout=600, handle_timeout=0.001)
    async with asyncio.timeout(WAIT), worker:
        jobs = await worker.poll_batch(3)
        await jobs[1].extend(0.1)
        retry = await worker.poll_batch(3)
        with pytest.raises(pulsemq.Refused, match="LEASE_LOST"):
            await worker.ack_batch(jobs)
        await worker.ack_batch(retry)
        assert await first_unfinished(client, topic) == 3


async def test_cancel_releases_and_close_waits(client: pulsemq.Client, topic: str) -> None:
    await fill(client, topic, 10)
    started, finish = asyncio.Queue[Jobs](), asyncio.Event()

    async def handler(jobs: Jobs) -> None:
        started.put_nowait(jobs)
        await finish.wait()

    for cancel in True, False:
        async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic) as worker:
            handling = asyncio.create_task(worker.handle_batches(handler, 4))
            assert [job.attempt for job in await started.get()] == [1] * 4
            if cancel:
                handling.cancel()
            else:
                asyncio.get_running_loop().call_later(0.05, finish.set)
        await asyncio.wait([handling])
        assert await first_unfinished(client, topic) == (0 if cancel else 4)


@pytest.mark.parametrize("size", [0, -1, 10_001, 1.5, None])
async def test_invalid_batch_size(client: pulsemq.Client, topic: str, size: Any) -> None:
    with pytest.raises((TypeError, ValueError), match=f"batch_size is {size}; it must be"):
        await client.queue_consumer(topic, topic).handle_batches(print, size)


def test_blocking_loop(blocking: pulsemq.sync.Client) -> None:
    with blocking.queue_consumer("jobs", "jobs") as worker:
        for jobs in worker.batches(8):
            worker.close()
            worker.ack_batch(jobs, wait=False)
    assert blocking.admin.describe_queue("jobs")["jobs", 0].low_offset == 8
    with blocking.queue_consumer("jobs", "jobs") as worker:
        for jobs in worker.batches(8):
            assert [job.attempt for job in jobs] == [1, 1]
            break
        retries = worker.poll_batch(8, WAIT) + worker.poll_batch(8, WAIT)
        assert [job.attempt for job in retries] == [2, 2]
        worker.ack_batch(retries)
        assert blocking.admin.describe_queue("jobs")["jobs", 0].low_offset == 10
        assert worker.poll_batch(8, timeout=0.01) == []


def test_batch_survives_a_broker_restart(blocking: pulsemq.sync.Client, broker: Broker) -> None:
    with blocking.queue_consumer("jobs", "jobs") as worker:
        jobs = worker.poll_batch(10, WAIT)
        broker.kill()
        broker.start()
        worker.ack_batch(jobs)
        assert blocking.admin.describe_queue("jobs")["jobs", 0].low_offset == 10


def test_batch_worker_retries_only_unsettled_jobs(blocking: pulsemq.sync.Client) -> None:
    retried: list[int] = []

    def handler(jobs: list[pulsemq.sync.QueueMessage]) -> None:
        if jobs[0].attempt == 1:
            jobs[0].ack()
            raise OSError("busy")
        retried.extend(job.decode(int) for job in jobs)

    with BatchWorker(blocking, "jobs", "jobs", handler=handler, batch_size=10):
        eventually(lambda: len(retried) >= 9, "nine retries")
    assert sorted(retried) == list(range(1, 10))
    assert blocking.admin.describe_queue("jobs")["jobs", 0].low_offset == 10


def test_batch_worker_releases_a_batch_after_grace(blocking: pulsemq.sync.Client) -> None:
    started, finish = threading.Event(), threading.Event()

    def handler(_: object) -> None:
        started.set()
        finish.wait(WAIT)

    with BatchWorker(blocking, "jobs", "jobs", handler=handler, batch_size=4, grace=0):
        assert started.wait(WAIT)
    finish.set()
    with blocking.queue_consumer("jobs", "jobs") as worker:
        jobs: list[pulsemq.sync.QueueMessage] = []
        while len(jobs) < 10 and (more := worker.poll_batch(10, WAIT)):
            jobs += more
        worker.ack_batch(jobs)
        assert [job.attempt for job in jobs] == [1] * 10
