"""Arguments are honored or rejected, never dropped or misread."""

import asyncio
import re
import types
from array import array
from collections.abc import AsyncIterator, Iterator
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


@pytest.mark.parametrize("awaitable", [False, True])
async def test_a_handler_may_return_a_generator(
    client: pulsemq.Client, topic: str, awaitable: bool
) -> None:
    called = asyncio.Event()

    def ordinary(record: object) -> Iterator[None]:
        called.set()
        return generator(record)

    @types.coroutine
    def coroutine(_: object) -> Any:
        yield
        called.set()

    await client.producer().send_batch(topic, ["v"])
    async with client.group_consumer(topic, topic) as consumer:
        handling = asyncio.create_task(
            consumer.handle(partial(coroutine) if awaitable else ordinary)
        )
        await asyncio.wait_for(called.wait(), 60)
    await handling
