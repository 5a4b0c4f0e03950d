"""Run the phases of speed.py with the batch calls.

python examples/speed_batches.py asyncio|blocking BROKERS TOPIC COUNT SIZE [keyed]
"""

import asyncio
import sys
from collections.abc import Iterator
from time import perf_counter

import pulsemq
import pulsemq.sync

BATCH_SIZE = 1000


def batches(count: int, value: bytes) -> Iterator[list[bytes]]:
    for start in range(0, count, BATCH_SIZE):
        yield [value for _ in range(min(BATCH_SIZE, count - start))]


async def with_asyncio(brokers: str, topic: str, count: int, size: int) -> None:
    async with await pulsemq.connect(brokers) as client:
        producer, began = client.producer(), perf_counter()
        for values in batches(count, bytes(size)):
            await producer.submit_batch(topic, values)
        await producer.flush()
        print("produce", perf_counter() - began)

        consumer, left, began = client.consumer(topic), count * size, perf_counter()
        while left > 0:
            left -= sum(len(record.value or b"") for record in await consumer.poll())
        print("consume", perf_counter() - began)

        worker = client.queue_consumer("workers", topic)
        await worker.ack_batch(await worker.poll_batch(1))  # joining the group is not timed
        left, began = count // 4 * size, perf_counter()
        async for jobs in worker.batches(BATCH_SIZE):
            left -= sum(len(job.value or b"") for job in jobs)
            if left <= 0:
                await worker.ack_batch(jobs)
                break
            worker.ack_batch(jobs, wait=False)
        print("work", perf_counter() - began)


def blocking(brokers: str, topic: str, count: int, size: int) -> None:
    with pulsemq.sync.connect(brokers) as client:
        producer, began = client.producer(), perf_counter()
        for values in batches(count, bytes(size)):
            producer.submit_batch(topic, values)
        producer.flush()
        print("produce", perf_counter() - began)

        consumer, left, began = client.consumer(topic), count * size, perf_counter()
        while left > 0:
            left -= sum(len(record.value or b"") for record in consumer.poll())
        print("consume", perf_counter() - began)

        worker = client.queue_consumer("workers", topic)
        worker.ack_batch(worker.poll_batch(1))
        left, began = count // 4 * size, perf_counter()
        for jobs in worker.batches(BATCH_SIZE):
            left -= sum(len(job.value or b"") for job in jobs)
            if left <= 0:
                worker.ack_batch(jobs)
                break
            worker.ack_batch(jobs, wait=False)
        print("work", perf_counter() - began)


def keyed_batches(keys: range, value: bytes) -> Iterator[list[pulsemq.Message[bytes]]]:
    for start in range(0, len(keys), BATCH_SIZE):
        yield [pulsemq.Message(value, key=b"%d" % key) for key in keys[start : start + BATCH_SIZE]]


async def keyed_with_asyncio(brokers: str, topic: str, count: int, size: int) -> None:
    async with await pulsemq.connect(brokers) as client:
        producer = client.producer()
        for keys in range(count // 4), range(count // 4, count // 4 + count):  # the first warms up
            began = perf_counter()
            for messages in keyed_batches(keys, bytes(size)):
                await producer.submit_batch(topic, messages)
            await producer.flush()
        print("keyed", perf_counter() - began)


def keyed_blocking(brokers: str, topic: str, count: int, size: int) -> None:
    with pulsemq.sync.connect(brokers) as client:
        producer = client.producer()
        for keys in range(count // 4), range(count // 4, count // 4 + count):
            began = perf_counter()
            for messages in keyed_batches(keys, bytes(size)):
                producer.submit_batch(topic, messages)
            producer.flush()
        print("keyed", perf_counter() - began)


if __name__ == "__main__":
    arguments = sys.argv[2], sys.argv[3], int(sys.argv[4]), int(sys.argv[5])
    match sys.argv[1], *sys.argv[6:]:
        case ["asyncio"]:
            asyncio.run(with_asyncio(*arguments))
        case ["blocking"]:
            blocking(*arguments)
        case ["asyncio", "keyed"]:
            asyncio.run(keyed_with_asyncio(*arguments))
        case ["blocking", "keyed"]:
            keyed_blocking(*arguments)
        case _:
            sys.exit(__doc__)
