"""Fill an empty topic, read it with a poll, a queue and a handler, and time each phase.

python examples/speed.py BROKERS TOPIC COUNT SIZE [keyed|latency|relay]

With keyed, it only sends messages with distinct keys. With latency, it prints the median time from
a send to the consumer. With relay, it sends a message for each key on its input, and prints the
keys that are acknowledged and delivered.
"""

import asyncio
import sys
from statistics import median
from time import perf_counter

import pulsemq

LATENCY_RATE = 200  # messages a second


async def main(brokers: str, topic: str, count: int, size: int) -> None:
    async with await pulsemq.connect(brokers) as client:
        producer, value, began = client.producer(), bytes(size), perf_counter()
        for _ in range(count):
            await producer.submit(topic, value)
        await producer.flush()
        print("produce", perf_counter() - began)

        consumer, left, began = client.consumer(topic), count * size, perf_counter()
        while left > 0:
            left -= sum(len(record.value or b"") for record in await consumer.poll())
        print("consume", perf_counter() - began)

        done = 0
        async for job in client.queue_consumer("workers", topic):
            if done == 0:
                began = perf_counter()
            if (done := done + 1) > count // 4:
                await job.ack()
                break
            job.ack(wait=False)
        print("work", perf_counter() - began)

        await handle(client.group_consumer("handlers", topic), count * size)


async def handle(group: pulsemq.GroupConsumer, total: int) -> None:
    left, began = total, 0.0

    async def count_bytes(records: list[pulsemq.Record]) -> None:
        nonlocal left, began
        began = began or perf_counter()
        left -= sum(len(record.value or b"") for record in records)
        if left <= 0:
            print("handle", perf_counter() - began)
            await group.close()

    await group.handle_batches(count_bytes)


async def keyed(brokers: str, topic: str, count: int, size: int) -> None:
    async with await pulsemq.connect(brokers) as client:
        producer, value = client.producer(), bytes(size)
        for keys in range(count // 4), range(count // 4, count // 4 + count):  # the first warms up
            began = perf_counter()
            for key in keys:
                await producer.submit(topic, value, key=b"%d" % key)
            await producer.flush()
        print("keyed", perf_counter() - began)


async def latency(brokers: str, topic: str, count: int, size: int) -> None:
    async def send() -> None:
        began = perf_counter()
        for key in range(count):
            await asyncio.sleep(began + key / LATENCY_RATE - perf_counter())
            await producer.submit(topic, (b"%f" % perf_counter()).ljust(size), key=b"%d" % key)
        await producer.flush()

    async with await pulsemq.connect(brokers) as client:
        producer, consumer, delays = client.producer(), client.consumer(topic), []
        await producer.send(topic, bytes(size), key="first")
        await anext(consumer)
        sending = asyncio.create_task(send())
        for _ in range(count):
            record = await anext(consumer)
            delays.append(perf_counter() - float(record.value or b""))
        await sending
        print("latency", median(delays[count // 2 :]))


async def relay(brokers: str, topic: str, _count: int, size: int) -> None:
    def report(event: str, key: bytes | None) -> None:
        print(event, (key or b"").decode(), flush=True)

    async def send(key: bytes) -> None:
        await producer.send(topic, bytes(size), key=key)
        report("acked", key)

    keys = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(keys), sys.stdin)
    async with await pulsemq.connect(brokers) as client, asyncio.TaskGroup() as tasks:
        producer = client.producer()
        group = client.group_consumer(f"{topic}-readers", topic)
        worker = client.queue_consumer(f"{topic}-workers", topic)
        tasks.create_task(group.handle(lambda record: report("stream", record.key)))
        tasks.create_task(worker.handle(lambda job: report("queue", job.key)))
        async for line in keys:
            tasks.create_task(send(line.strip()))
        await group.close()
        await worker.close()


if __name__ == "__main__":
    modes = {"keyed": keyed, "latency": latency, "relay": relay}
    run = modes[sys.argv[5]] if sys.argv[5:] else main
    asyncio.run(run(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])))
