"""Arguments are honored or rejected, never dropped or misread."""

import asyncio
import concurrent.futures
import queue
import re
import types
from array import array
from collections.abc import AsyncIterator, Callable, Iterator
from datetime import timedelta
from functools import partial
from typing import Any

import pytest

import pulsemq
import pulsemq.sync
from pulsemq.testing import Broker
from pulsemq.worker import BatchWorker, Worker


async def test_buffers_are_sent_as_their_bytes(client: pulsemq.Client, topic: str) -> None:
    floats: Any = array("d", [1.5, 2.5])
    view: Any = memoryview(floats)
    await client.producer().send(topic, floats, key=view, headers={"h": floats})
    record = await anext(client.consumer(topic))
    raw = floats.tobytes()
    assert (record.value, record.key, record.headers) == (raw, raw, (("h", raw),))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"value": {}}, "value has type dict"),
        ({"value": []}, "value has type list"),
        ({"key": 42}, "key has type int"),
        ({"headers": {"n": 1}}, "header 'n' has type int"),
        ({"timestamp": 1.5}, "timestamp is 1.5; it must be an integer"),
        ({"id": 7}, "id has type int"),
        ({"delay": "5"}, "delay is '5'; it must be a number of seconds"),
        ({"deliver_at": 5}, "deliver_at is 5; it must be a datetime"),
    ],
)
async def test_wrong_types(client: pulsemq.Client, arguments: Any, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        await client.producer().send("unused", **{"value": "v", **arguments})


async def test_delay(client: pulsemq.Client, topic: str) -> None:
    assert (await client.producer().send(topic, "v", delay=timedelta(hours=1))).scheduled


async def test_poll_takes_a_count(client: pulsemq.Client, topic: str) -> None:
    with pytest.raises(TypeError, match="not a timeout"):
        await client.consumer(topic).poll(1.0)  # type: ignore[arg-type]


async def test_exist_ok(client: pulsemq.Client, topic: str) -> None:
    assert await client.admin.create_topic(topic, 5, exist_ok=True) == 1


@pytest.mark.parametrize(
    ("method", "arguments", "options", "message"),
    [
        ("group_consumer", ("g", ["a", "b"]), {}, r"topic is \['a', 'b'\]; .* separate arguments"),
        ("queue_consumer", ("g", ("a", "b")), {}, r"topic is \('a', 'b'\); .* separate arguments"),
        ("consumer", (["a", "b"],), {}, r"topic is \['a', 'b'\]; .* separate arguments"),
        ("group_consumer", ("g", "a", None), {}, "topic is None; it must be a string"),
        ("queue_consumer", ("g", b"a"), {}, "topic is b'a'; it must be a string"),
        ("group_consumer", (["a", "b"],), {}, r"group is \['a', 'b'\]; it must be a string"),
        ("queue_consumer", (None, "a"), {}, "group is None; it must be a string"),
        ("group_consumer", ("g",), {"pattern": re.compile("a")}, "pattern is re.compile"),
        ("queue_consumer", ("g", "a"), {"instance": 1}, "instance is 1; it must be a string"),
        ("requester", (["a"],), {}, r"reply_topic is \['a'\]; it must be a string"),
        ("producer", (["a", "b"],), {}, r"topic is \['a', 'b'\]; .* one producer for each"),
        ("producer", ("a", "b"), {}, "kind is 'b'; .* one producer for each"),
    ],
)
async def test_wrong_names(
    client: pulsemq.Client,
    shared_broker: Broker,
    method: str,
    arguments: Any,
    options: Any,
    message: str,
) -> None:
    with pytest.raises(TypeError, match=message):
        getattr(client, method)(*arguments, **options)
    assert not client._cluster.users
    with (
        pulsemq.sync.connect(shared_broker.address) as blocking,
        pytest.raises(TypeError, match=message),
    ):
        getattr(blocking, method)(*arguments, **options)


def generator(_: object) -> Iterator[None]:
    yield


async def async_generator(_: object) -> AsyncIterator[None]:
    yield


class GeneratorObject:
    def __call__(self, _: object) -> Iterator[None]:
        yield


@pytest.mark.parametrize(
    "handler",
    [generator, async_generator, partial(generator), GeneratorObject(), GeneratorObject().__call__],
)
async def test_a_generator_function_is_not_a_handler(
    shared_broker: Broker, client: pulsemq.Client, topic: str, handler: Any
) -> None:
    rejected = partial(pytest.raises, TypeError, match="is a generator function")
    for consumer in client.group_consumer("g", topic), client.queue_consumer("q", topic):
        await consumer.close()  # so that a call that accepts the handler returns
        with rejected():
            await consumer.handle(handler)
        with rejected():
            await consumer.handle_batches(handler, 2)
    with rejected():
        client.producer().responder(handler, topic)
    with pulsemq.sync.connect(shared_broker.address) as blocking:
        group = blocking.group_consumer("g", topic)
        group.close()
        with rejected():
            group.handle(handler)
        with rejected():
            group.handle_batches(handler)
        with rejected():
            Worker(blocking, "q", topic, handler=handler)
        with rejected():
            BatchWorker(blocking, "q", topic, handler=handler, batch_size=2)
        with rejected():
            blocking.producer().responder(handler, topic)


async def test_a_handler_may_be_a_generator_based_coroutine(
    client: pulsemq.Client, topic: str
) -> None:
    called = asyncio.Event()

    @types.coroutine
    def coroutine(_: object) -> Any:
        yield
        called.set()

    await client.producer().send_batch(topic, ["v"])
    async with client.group_consumer(topic, topic) as consumer:
        handling = asyncio.create_task(consumer.handle(partial(coroutine)))
        await asyncio.wait_for(called.wait(), 60)
    await handling


UNFINISHED: list[Callable[[], object]] = [
    lambda: generator(None),
    lambda: async_generator(None),
    lambda: asyncio.sleep(0),
    concurrent.futures.Future,
]


@pytest.mark.parametrize("unfinished", UNFINISHED)
async def test_a_group_handler_that_returns_unfinished_work_fails(
    shared_broker: Broker, client: pulsemq.Client, topic: str, unfinished: Callable[[], object]
) -> None:
    async def handler(_: object) -> object:
        return unfinished()

    await client.producer().send(topic, "v")
    async with asyncio.timeout(60), client.group_consumer(topic, topic) as consumer:
        with pytest.raises(TypeError, match="the handler returned a"):
            await consumer.handle(handler)
    with pulsemq.sync.connect(shared_broker.address) as blocking:
        group = blocking.group_consumer(topic, topic)
        with pytest.raises(TypeError, match="the handler returned a"):
            await asyncio.wait_for(asyncio.to_thread(group.handle, lambda _: unfinished()), 60)


@pytest.mark.parametrize("unfinished", UNFINISHED)
async def test_a_job_whose_handler_returns_unfinished_work_is_retried(
    shared_broker: Broker, client: pulsemq.Client, topic: str, unfinished: Callable[[], object]
) -> None:
    attempts: queue.SimpleQueue[int] = queue.SimpleQueue()

    def handler(job: Any) -> object:
        attempts.put(job.attempt)
        return unfinished() if job.attempt == 1 else "an ordinary value"

    async def async_handler(job: Any) -> object:
        return handler(job)

    async def expect_a_retry() -> None:
        await client.producer().send(topic, "v")
        assert [await asyncio.to_thread(attempts.get, timeout=60) for _ in range(2)] == [1, 2]

    async with client.queue_consumer(topic, topic) as worker:
        handling = asyncio.create_task(worker.handle(async_handler))
        await expect_a_retry()
    await handling
    with (
        pulsemq.sync.connect(shared_broker.address) as blocking,
        Worker(blocking, topic, topic, handler=handler),
    ):
        await expect_a_retry()
    assert attempts.empty()
