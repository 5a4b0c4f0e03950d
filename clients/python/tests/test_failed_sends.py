"""Flush and close report the failed sends whose errors nobody has received."""

import asyncio
import concurrent.futures
import gc
import weakref
from collections.abc import Callable
from typing import Any

import pytest
from simulation import Nodes, simulate

import pulsemq
import pulsemq.sync
from pulsemq import Client, Code, Message, Refused
from pulsemq._outcome import Outcome
from pulsemq._protocol.produce import ProduceRequest
from pulsemq.testing import Broker


def refuse(nodes: Nodes, code: int = Code.NOT_ALLOWED) -> None:
    nodes.handlers[ProduceRequest] = lambda *_: Refused.of(code, "refused")


def test_only_errors_that_nobody_has_received_are_reported_once() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = client.producer()
        refuse(nodes, Code.INTERNAL)
        with pytest.raises(Refused):
            await producer.send("t", "awaited")
        refuse(nodes)
        early, late, awaited, ignored, _ = [await producer.submit("t", "v") for _ in range(5)]
        early.when_done(lambda _: None)
        for _attempt in range(2):
            with pytest.raises(Refused):
                await awaited
        late.when_done(lambda _: None)
        with pytest.raises(pulsemq.SendsFailed, match="2 messages: NOT_ALLOWED") as raised:
            await producer.flush()
        assert (raised.value.count, raised.value.code) == (2, Code.NOT_ALLOWED)
        assert isinstance(raised.value.__cause__, Refused)
        assert await producer.flush() == 0
        await producer.submit("t", "lost")
        with pytest.raises(Refused):
            await ignored  # it has been reported, so it doesn't offset the new failure
        with pytest.raises(pulsemq.SendsFailed, match="1 message:"):
            await client.close()
        await producer.close()
        await client.close()

    simulate(test)


@pytest.mark.parametrize("closer", ["producer", "client"])
def test_a_close_leaves_an_error_to_the_task_that_awaits_it(closer: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.handlers[ProduceRequest] = lambda *_: None
        producer = client.producer()
        sends = producer.send("t", "v"), producer.send_batch("t", ["a", Message("b", key="k")])
        sending = asyncio.gather(*sends, return_exceptions=True)
        await asyncio.sleep(0.1)
        await (producer.close(0) if closer == "producer" else client.close(0))
        assert [type(e) for e in await sending] == [pulsemq.Closed, pulsemq.BatchFailed]

    simulate(test)


def test_the_client_reports_for_producers_that_are_gone() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        refuse(nodes)
        producer = client.producer()
        await producer.submit_batch("t", [Message("v", priority=9), "v"])
        await asyncio.sleep(2)
        del producer
        for _ in range(300):
            await client.producer().submit("t", "v")
        await asyncio.sleep(2)
        gc.collect()
        assert len(client._cluster.unreported._errors) < 300
        with pytest.raises(pulsemq.SendsFailed, match=r"302 messages: .*priority is 9"):
            await client.close()

    simulate(test)


def test_an_interceptor_does_not_count_as_the_application() -> None:
    class Watching(pulsemq.Interceptor):
        def on_send(self, *_: object) -> Callable[[object], None]:
            return seen.append

    async def test(client: Client, nodes: Nodes) -> None:
        refuse(nodes)
        client._cluster.settings.interceptors = [Watching()]
        await client.producer().submit("t", "v")
        with pytest.raises(pulsemq.SendsFailed):
            await client.close()

    seen: list[object] = []
    simulate(test)
    assert len(seen) == 1


@pytest.mark.parametrize("raised", [KeyError, asyncio.CancelledError])
def test_a_with_block_keeps_its_own_exception(raised: type[BaseException]) -> None:
    async def fail(client: Client) -> None:
        async with client:
            await client.producer().submit("t", "v")
            raise raised

    async def test(client: Client, nodes: Nodes) -> None:
        refuse(nodes)
        expected = KeyError if raised is KeyError else pulsemq.SendsFailed
        with pytest.raises(expected, match="failed to send 1 message"):
            await fail(client)

    simulate(test)


def test_blocking_futures(shared_broker: Broker, topic: str) -> None:
    client, large = pulsemq.sync.connect(shared_broker.address), bytes(3000)
    client.admin.alter_topic(topic, config={"max.message.bytes": "2000"})
    producer = client.producer()
    calls: list[Callable[[], concurrent.futures.Future[Any]]] = [
        lambda: producer.submit(topic, large),
        lambda: producer.submit_batch(topic, [large]),
    ]
    for submit in calls:
        submit().add_done_callback(lambda _: None)
        assert submit().exception(60)
        with pytest.raises(pulsemq.Error):
            submit().result()
        late, _ = concurrent.futures.wait([submit()], 60)
        late.pop().add_done_callback(lambda _: None)
    with pytest.raises(Refused):
        producer.send_all(topic, [(None, large)] * 2)
    assert producer.flush() == 10
    for submit in calls:
        concurrent.futures.wait([submit()], 60)
    with pytest.raises(pulsemq.SendsFailed, match="2 messages: BATCH_TOO_LARGE"), client:
        pass
    assert client._loop.ended
    client.close()


def test_a_finished_future_is_freed_without_the_garbage_collector(
    shared_broker: Broker, topic: str
) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        producer = client.producer(linger=1)
        gc.disable()
        try:
            kept = producer.submit(topic, "v")
            dropped = [weakref.ref(producer.submit(topic, "v")) for _ in range(10)]
            producer.close()
            assert kept.result().offset == 0
            assert not any(future() for future in dropped)
        finally:
            gc.enable()


async def test_each_part_of_a_split_batch_calls_its_callbacks() -> None:
    outcome, errors = Outcome(), [pulsemq.Error("first"), pulsemq.Error("second")]
    seen: list[object] = []
    outcome.callbacks += [(0, seen.append), (1, seen.append)]
    for index, error in enumerate(errors):
        outcome.set(range(index, index + 1), error)
    await asyncio.sleep(0)
    assert (seen, outcome.callbacks) == (errors, [])
