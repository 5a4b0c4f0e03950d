"""An asyncio loop over a consumer group, which another task closes on SIGTERM."""

import asyncio
import signal

import sink

import pulsemq


async def main() -> None:
    async with (
        await pulsemq.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
        client.group_consumer("work", "work", **sink.GROUP) as consumer,
    ):
        asyncio.get_running_loop().add_signal_handler(
            signal.SIGTERM, lambda: asyncio.create_task(consumer.close())
        )
        async for record in consumer:
            await sink.work_async(record.value)
            consumer.ack(record)


asyncio.run(main())
