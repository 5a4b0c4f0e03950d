"""An asyncio worker with a handler, which another task closes on SIGTERM."""

import asyncio
import signal

import sink

import pulsemq


async def main() -> None:
    async with (
        await pulsemq.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
        client.queue_consumer("work", "work", concurrency=4, **sink.QUEUE) as worker,
    ):
        asyncio.get_running_loop().add_signal_handler(
            signal.SIGTERM, lambda: asyncio.create_task(worker.close(25))
        )
        await worker.handle(lambda job: sink.work_async(job.value))


asyncio.run(main())
