"""Send messages to an empty topic, read them back, and print the seconds that each phase took.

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


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])))
