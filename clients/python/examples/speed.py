"""Fill an empty topic, read it, work on it as a queue, and print the seconds of each phase.

python examples/speed.py BROKERS TOPIC COUNT SIZE
"""

import asyncio
import sys
from time import perf_counter

import pulsemq


async def main(brokers: str, topic: str, count: int, size: int) -> None:
    async with await pulsemq.connect(brokers) as client:
        producer, value, began = client.producer(), bytes(size), perf_counter()
        for _ in range(count):
            await producer.submit(topic, value)
        if failed := await producer.flush():
            sys.exit(f"{failed} messages were not stored")
        print("produce", perf_counter() - began)

        consumer, left, began = client.consumer(topic), count * size, perf_counter()
        while left > 0:
            left -= sum(len(record.value or b"") for record in await consumer.poll())
        print("consume", perf_counter() - began)

        done = 0
        async for job in client.queue_consumer("workers", topic):  # the loop acks each job
            if done == 0:
                began = perf_counter()
            if (done := done + 1) > count // 4:
                await job.ack()
                break
        print("work", perf_counter() - began)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])))
