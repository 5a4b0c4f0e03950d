"""Transactions, beyond what the conformance scenarios cover."""

import asyncio
from typing import Any

import pytest

import pulsemq
import pulsemq.sync
from pulsemq._connection import Connection
from pulsemq._protocol.tables import Command
from pulsemq._wire import Message
from pulsemq.testing import Broker


def test_blocking_client(shared_broker: Broker, topic: str) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send(topic, "first")
        group, queue = (
            client.group_consumer(topic, topic),
            client.queue_consumer(topic + "q", topic),
        )
        job = queue.poll(60)
        assert job

        def process(value: str, target: str) -> None:
            record = next(group)
            assert record.value == b"first"
            with client.transaction() as tx:
                tx.ack(record, group)
                tx.ack(job)
                with pytest.raises(pulsemq.Error, match="transaction"):
                    job.ack()
                tx.send(topic, value)
                tx.send(target, value)

        with pytest.raises(pulsemq.TransactionAborted) as aborted:
            process("never", "nowhere")
        assert aborted.value.code == pulsemq.Code.UNKNOWN_TOPIC
        with pytest.raises(pulsemq.Refused, match="did not commit"):
            group.commit()
        process("second", topic)
        assert next(group).value == b"second"
        with pytest.raises(pulsemq.Error, match="already settled"):
            job.ack()


async def test_large_batch_is_split(client: pulsemq.Client, topic: str) -> None:
    await client.admin.alter_topic(topic, config={"max.message.bytes": "2000"})
    values = [bytes([n]) * 900 for n in range(7)]
    async with client.transaction() as tx:
        for value in values:
            await tx.send(topic, value)
    consumer = client.consumer(topic)
    assert [(await anext(consumer)).value for _ in values] == values


async def test_send_without_await_aborts(client: pulsemq.Client, topic: str) -> None:
    await client.producer().send(topic, "job")
    jobs = aiter(client.queue_consumer(topic, topic))
    job = await anext(jobs)

    async def forget() -> None:
        async with client.transaction() as tx:
            tx.ack(job)
            tx.send(topic, "lost").close()  # close only silences Python's warning

    with pytest.raises(pulsemq.TransactionAborted, match="not awaited"):
        await forget()
    async with client.transaction() as tx:
        tx.ack(job)
        await asyncio.gather(tx.send(topic, "a"), tx.send(topic, "b"))
    consumer = client.consumer(topic)
    assert [(await anext(consumer)).value for _ in range(3)] == [b"job", b"a", b"b"]


async def test_job_is_nacked_after_its_loop_moved_on(client: pulsemq.Client, topic: str) -> None:
    for value in "ab":
        await client.producer().send(topic, value)
    jobs = aiter(client.queue_consumer(topic, topic, concurrency=2))

    async def process() -> None:
        async with client.transaction() as tx:
            tx.ack(await anext(jobs))
            (await anext(jobs)).ack(wait=False)
            raise KeyError

    with pytest.raises(KeyError):
        await process()
    again = await anext(jobs)
    assert (again.value, again.attempt) == (b"a", 2)


async def test_canceled_commit_is_not_taken_for_an_abort(
    client: pulsemq.Client, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    await client.producer().send(topic, "first")
    group = client.group_consumer(topic, topic)
    real = Connection.ask

    def ask(live: Connection, request: Message, *more: Any, **options: Any) -> asyncio.Future[Any]:
        answer = real(live, request, *more, **options)
        if request.COMMAND != Command.END_TRANSACTION:
            return answer
        answer.add_done_callback(lambda _: task.cancel())
        return asyncio.Future()

    async def process() -> None:
        record = await anext(group)
        async with client.transaction() as tx:
            tx.ack(record, group)
            await tx.send(topic, "second")

    monkeypatch.setattr(Connection, "ask", ask)
    task = asyncio.create_task(process())
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (await anext(group)).value == b"second"


async def test_falsy_exception_aborts(client: pulsemq.Client, topic: str) -> None:
    class Problems(Exception):
        def __len__(self) -> int:
            return 0

    async def process() -> None:
        async with client.transaction() as tx:
            await tx.send(topic, "never")
            raise Problems

    with pytest.raises(Problems):
        await process()
    await client.producer().send(topic, "plain")
    assert (await anext(client.consumer(topic))).value == b"plain"


@pytest.mark.parametrize(("how", "attempt"), [("nack", 2), ("release", 1), ("raise", 2)])
async def test_another_outcome_aborts(
    client: pulsemq.Client, topic: str, how: str, attempt: int
) -> None:
    await client.producer().send(topic, "job")
    worker, attempts = client.queue_consumer(topic, topic), asyncio.Queue[int]()

    async def process() -> None:
        async def handler(job: pulsemq.QueueMessage) -> None:
            attempts.put_nowait(job.attempt)
            if not acked:
                acked.append(job)
                tx.ack(job)
                if how == "raise":
                    raise KeyError
                await getattr(job, how)()

        async with asyncio.timeout(60), client.transaction() as tx:
            await tx.send(topic, "never")
            handling = asyncio.create_task(worker.handle(handler))
            assert [await attempts.get(), await attempts.get()] == [1, attempt]
            await worker.close()
            await handling

    acked: list[pulsemq.QueueMessage] = []
    with pytest.raises(pulsemq.TransactionAborted) as aborted:
        await process()
    assert aborted.value.code == pulsemq.Code.INVALID_TRANSACTION_STATE
    assert await client.admin.offsets(topic) == [1]
