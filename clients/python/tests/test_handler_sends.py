"""A handler's call includes its sends."""

import asyncio
import queue
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import pytest
from scripted_group import Group
from simulation import Nodes, simulate
from test_leader_moves import push, serve_group
from test_resuming import refusing
from waiting import WAIT, wait_for_commit

import pulsemq.sync
from pulsemq import Client, Code, Error, Producer, Refused, SendsFailed
from pulsemq._handler_call import HandlerCall
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.produce import ProduceRequest
from pulsemq._protocol.settle import Settlement, SettleRequest
from pulsemq._tasks import spawn, within
from pulsemq.testing import Broker
from pulsemq.worker import Worker

Send = Callable[[Producer], Awaitable[object]]


async def submit(producer: Producer) -> object:
    return await producer.submit("t", "v")


async def submit_keyed(producer: Producer) -> None:
    for key in "aa":
        await producer.submit("t", "v", key=key)


async def submit_batch(producer: Producer) -> object:
    return await producer.submit_batch("t", ["v"] * 5)


async def in_a_task(producer: Producer) -> None:
    spawn(producer.send("t", "v"))


async def in_an_unawaited_gather(producer: Producer) -> None:
    asyncio.gather(producer.send("t", "v"), producer.send("t", "v"))


async def while_admitted(producer: Producer) -> None:
    spawn(producer.submit("unknown", "v"))
    await asyncio.sleep(0)


async def awaited(producer: Producer) -> None:
    with suppress(Error):
        await producer.send("t", "v")


async def gathered(producer: Producer) -> None:
    await asyncio.gather(producer.send("t", "v"), producer.send("t", "v"), return_exceptions=True)


async def with_a_callback(producer: Producer) -> None:
    (await producer.submit("t", "v")).when_done(lambda _: None)


async def in_a_gather_that_ends_first(producer: Producer) -> None:
    asyncio.gather(producer.send("t", "v"), return_exceptions=True)
    await asyncio.sleep(0.5)


async def in_a_task_that_ends_first(producer: Producer) -> None:
    async def forward() -> None:
        await producer.send("t", "v")

    spawn(forward())
    await asyncio.sleep(0.5)


async def delivery_in_an_unawaited_gather(producer: Producer) -> None:
    asyncio.gather(await producer.submit("t", "v"), await producer.submit_batch("t", ["v"]))


async def caught_after_the_return(producer: Producer) -> None:
    spawn(awaited(producer))
    await asyncio.sleep(0)


async def in_a_lost_race(producer: Producer) -> None:
    tasks = [spawn(producer.send("t", "v")), spawn(asyncio.sleep(0))]
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


async def after_a_timeout(producer: Producer) -> None:
    await within(0, await producer.submit("t", "v"))


async def one_of_a_batch_awaited_in_a_task(producer: Producer) -> None:
    tasks = [spawn(producer.send("t", "v", partition=0)) for _ in range(2)]
    await asyncio.sleep(0.2)
    with suppress(Error):
        await tasks[0]


async def one_of_a_batch_awaited_directly(producer: Producer) -> None:
    deliveries = [await producer.submit("t", "v", partition=0) for _ in range(2)]
    asyncio.gather(deliveries[1], return_exceptions=True)
    await asyncio.sleep(0.2)
    with suppress(Error):
        await deliveries[0]


async def whole_batch_awaited(producer: Producer) -> None:
    for task in [spawn(producer.send("t", "v", partition=0)) for _ in range(2)]:
        with suppress(Error):
            await task


async def tasks_awaited_in_turn(producer: Producer) -> None:
    for task in [spawn(producer.send(topic, "v")) for topic in "tu"]:
        await asyncio.sleep(0.2)
        with suppress(Error):
            await task


async def gather_caught(producer: Producer) -> None:
    with suppress(Error):
        await asyncio.gather(producer.send("t", "v"))


async def caught_in_a_task(producer: Producer) -> None:
    await spawn(awaited(producer))


async def batch_awaited(producer: Producer) -> None:
    with suppress(Error):
        await producer.send_batch("t", ["v"] * 5)


UNOBSERVED = [
    submit,
    submit_keyed,
    submit_batch,
    in_a_task,
    in_an_unawaited_gather,
    while_admitted,
    in_a_gather_that_ends_first,
    in_a_task_that_ends_first,
    delivery_in_an_unawaited_gather,
    caught_after_the_return,
    in_a_lost_race,
    after_a_timeout,
    one_of_a_batch_awaited_in_a_task,
    one_of_a_batch_awaited_directly,
]
OBSERVED = [
    awaited,
    gathered,
    with_a_callback,
    tasks_awaited_in_turn,
    whole_batch_awaited,
    gather_caught,
    caught_in_a_task,
    batch_awaited,
]


def outcomes(nodes: Nodes) -> list[int]:
    ranges = [r for sent in nodes.sent(SettleRequest) for r in sent.request.ranges]
    return [r.outcome for r in ranges if r.outcome != Settlement.EXTEND]


async def run_one_job(client: Client, nodes: Nodes, handler: Callable[[Any], object]) -> None:
    serve_group(nodes)
    spawn(client.queue_consumer("g", "t").handle(handler))
    await asyncio.sleep(0.1)
    push(nodes)
    await asyncio.sleep(1)


@pytest.mark.parametrize("send", UNOBSERVED + OBSERVED)
def test_a_job_is_acked_after_its_sends(send: Send) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer, nodes.delays[ProduceRequest] = client.producer(), 2
        await run_one_job(client, nodes, lambda _: send(producer))
        assert outcomes(nodes) == []
        await asyncio.sleep(5)
        assert outcomes(nodes) == [Settlement.ACK]

    simulate(test)


@pytest.mark.parametrize("send", UNOBSERVED + OBSERVED)
def test_an_unobserved_failure_nacks_the_job_and_is_reported_once(send: Send) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = client.producer()
        with refusing(nodes, Code.NOT_ALLOWED, ProduceRequest):
            await run_one_job(client, nodes, lambda _: send(producer))
        assert outcomes(nodes) == [Settlement.ACK if send in OBSERVED else Settlement.NACK]
        await producer.flush()

    simulate(test)


def test_a_failed_send_names_the_message_of_its_handler() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer, consumer = client.producer(), await Group(nodes).join(client, 3)
        with refusing(nodes, Code.NOT_ALLOWED, ProduceRequest), pytest.raises(Refused) as raised:
            await consumer.handle(lambda _: submit(producer))
        assert raised.value.__notes__ == [
            "a send of the handler failed, so its message will be redelivered "
            "(group 'g', topic 't', partition 0, offset 0)"
        ]

    simulate(test)


def test_a_task_gets_the_whole_error_of_a_failed_lookup() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(_: object) -> None:
            tasks = [spawn(producer.send("other", "v")) for _ in range(2)]
            await asyncio.sleep(0.2)
            with pytest.raises(Refused, match="NOT_ALLOWED: no") as raised:
                await tasks[0]
            codes.append(raised.value.details.code)

        def metadata(node: int, request: MetadataRequest) -> object:
            if request.names == ["other"]:
                return Refused.of(Code.NOT_ALLOWED, "no")
            return nodes._metadata(node, request)

        producer, codes, nodes.handlers[MetadataRequest] = client.producer(), list[int](), metadata
        await run_one_job(client, nodes, handler)
        assert (codes, outcomes(nodes)) == ([Code.NOT_ALLOWED], [Settlement.NACK])

    simulate(test)


def test_a_send_that_is_never_awaited_fails_the_call() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = client.producer()
        await run_one_job(client, nodes, lambda _: producer.send("t", "v").close())
        assert outcomes(nodes) == [Settlement.NACK]

    simulate(test)


@pytest.mark.parametrize("reason", ["late", "acked"])
def test_flush_reports_a_failure_that_causes_no_retry(reason: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(job: pulsemq.QueueMessage) -> None:
            if reason == "late":
                spawn(submit(producer))
            else:
                await submit(producer)
                job.ack(wait=False)

        producer = client.producer()
        with refusing(nodes, Code.NOT_ALLOWED, ProduceRequest):
            await run_one_job(client, nodes, handler)
        assert outcomes(nodes) == [Settlement.ACK]
        with pytest.raises(SendsFailed):
            await producer.flush()

    simulate(test)


@pytest.mark.parametrize("ending", ["close", "rebalance", "deadline"])
def test_a_group_continues_while_sends_are_pending_and_commits_afterward(ending: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(record: pulsemq.Record) -> None:
            started.append(record.offset)
            await submit(producer)

        group, producer, started = Group(nodes), client.producer(), list[int]()
        nodes.delays[ProduceRequest] = 5
        consumer = await group.join(client, 3)
        handling = asyncio.create_task(consumer.handle(handler))
        await asyncio.sleep(2)
        assert (started, group.offsets) == ([0, 1, 2], {0: 0})
        if ending == "rebalance":
            group.assign()
            await asyncio.sleep(15)
        await consumer.close(1 if ending == "deadline" else 30)
        await handling
        await asyncio.sleep(15)
        assert group.offsets == {0: 0 if ending == "deadline" else 3}

    simulate(test)


def test_a_failed_send_ends_a_groups_loop_and_is_redelivered() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(record: pulsemq.Record) -> None:
            if record.offset == 1:
                await submit(producer)

        group, producer = Group(nodes), client.producer()
        consumer = await group.join(client, 3)
        with refusing(nodes, Code.NOT_ALLOWED, ProduceRequest), pytest.raises(Error) as raised:
            await consumer.handle(handler)
        await asyncio.sleep(2)
        assert (raised.value.code, group.offsets) == (Code.NOT_ALLOWED, {0: 1})
        await within(2, consumer.handle(handler))
        await client.close()
        assert group.offsets == {0: 3}

    simulate(test)


@pytest.mark.parametrize("seeks", [[3], [0, 3], [3, 0, 3]])
@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("interval", [1, None])
def test_a_seek_does_not_release_a_call_that_waits(
    seeks: list[int], fails: bool, interval: float | None
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, producer = Group(nodes), client.producer()
        nodes.delays[ProduceRequest] = 5
        if fails:
            nodes.handlers[ProduceRequest] = lambda *_: Refused.of(Code.NOT_ALLOWED, "")
        consumer = await group.join(client, 3, commit_interval=interval)
        handling = spawn(consumer.handle(lambda r: submit(producer) if r.offset == 1 else None))
        await asyncio.sleep(1)
        for offset in seeks:
            await consumer.seek("t", 0, offset)
        committing = spawn(consumer.commit())
        await asyncio.sleep(3)
        assert group.offsets.get(0, 0) <= 1
        await committing
        assert group.offsets == {0: 1 if fails else 3}
        if fails:
            with pytest.raises(Error, match="NOT_ALLOWED"):
                await handling
            assert (await anext(consumer)).offset == 1

    simulate(test)


@pytest.mark.parametrize("interval", [60, None])
def test_a_commit_covers_the_calls_that_had_returned(interval: float | None) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, producer = Group(nodes), client.producer()
        nodes.delays[ProduceRequest] = 5
        consumer = await group.join(client, 2, commit_interval=interval)
        spawn(consumer.handle(lambda r: submit(producer) if r.offset < 2 else None))
        await asyncio.sleep(1)
        committing = spawn(consumer.commit())
        await asyncio.sleep(1)
        group.logs.append(0)  # manual mode collects it after the application's write
        await committing
        assert group.offsets == {0: 3 if interval else 2}

    simulate(test)


def test_a_blocking_callback_does_not_handle_a_send_that_is_pending(
    shared_broker: Broker, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def handler(_: object) -> None:
        producer.submit(small, bytes(3000)).add_done_callback(lambda _: None)

    def send_after_the_return(call: HandlerCall) -> None:
        end(call)
        monkeypatch.undo()
        producer._inner._send_queue._dispatch(0)

    small, end = topic + ".small", HandlerCall.end
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.admin.create_topic(small, 1, config={"max.message.bytes": "2000"})
        client.producer().send(topic, "v")
        producer = client.producer()
        monkeypatch.setattr(producer._inner._send_queue, "_dispatch", lambda _: None)
        monkeypatch.setattr(HandlerCall, "end", send_after_the_return)
        with pytest.raises(Error, match="BATCH_TOO_LARGE"):
            client.group_consumer(topic, topic).handle(handler)


def test_a_group_bounds_the_calls_that_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, producer = Group(nodes), client.producer()
        nodes.delays[ProduceRequest] = 5
        consumer = await group.join(client, 10)
        spawn(consumer.handle(lambda _: submit(producer)))
        await asyncio.sleep(2)
        assert consumer.positions() == {("t", 0): 4}
        await asyncio.sleep(40)
        assert group.offsets == {0: 10}

    monkeypatch.setattr("pulsemq._handler_loop._SENDING_MAX", 4)
    simulate(test)


async def test_a_transaction_waits_for_the_sends_of_earlier_calls(
    client: Client, topic: str
) -> None:
    async def handler(record: pulsemq.Record) -> None:
        if record.offset == 0:
            await producer.submit(topic, "result")
        else:
            async with client.transaction() as tx:
                tx.ack(record, consumer)
            await consumer.close()

    producer, consumer = client.producer(), client.group_consumer(topic, topic)
    await producer.send_batch(topic, ["a", "b"])
    await asyncio.wait_for(consumer.handle(handler), WAIT)
    await wait_for_commit(client, topic, 2)


@pytest.mark.parametrize("own_client", [False, True])
@pytest.mark.parametrize("batch", [False, True])
def test_blocking_handlers(
    shared_broker: Broker,
    topic: str,
    batch: bool,
    own_client: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def send(size: int) -> object:
        if batch:
            return producer.submit_batch(small, [bytes(size)])
        return producer.submit(small, bytes(size))

    def handler(job: pulsemq.sync.QueueMessage) -> object:
        attempts.put(job.attempt)
        return send(3000 if job.attempt == 1 else 1)

    attempts, small = queue.SimpleQueue[int](), topic + ".small"
    monkeypatch.setenv("PYTHONASYNCIODEBUG", "1")  # it rejects calls from the wrong thread
    with (
        pulsemq.sync.connect(shared_broker.address) as client,
        pulsemq.sync.connect(shared_broker.address) as other,
    ):
        client.admin.create_topic(small, 1, config={"max.message.bytes": "2000"})
        producer = (other if own_client else client).producer()
        producer.send(topic, "v")
        with Worker(client, "q" + topic, topic, handler=handler):
            assert [attempts.get(timeout=WAIT) for _ in range(2)] == [1, 2]
        assert client.admin.describe_queue("q" + topic)[topic, 0].low_offset == 1
        with client.group_consumer(topic, topic) as consumer:
            with pytest.raises(Error, match="BATCH_TOO_LARGE"):
                consumer.handle(lambda _: send(3000))
            assert next(consumer).offset == 0
