"""Sends a welcome email for each job in the topic "emails"."""

import asyncio
import signal
from pathlib import Path

import pulsemq


def send_email(user: str) -> None:
    Path("mailboxes", user, "welcome.txt").write_text("Welcome!\n")


async def handle(job: pulsemq.QueueMessage) -> None:
    user = (job.value or b"").decode()
    try:
        send_email(user)
    except OSError:
        print(f"attempt {job.attempt}: no mailbox for {user}")
        await job.nack(reason=f"no mailbox for {user}")
    else:
        print(f"attempt {job.attempt}: sent to {user}")  # Returning acks the job.


async def main() -> None:
    async with (
        await pulsemq.connect("mq://127.0.0.1:9090") as client,
        client.queue_consumer("senders", "emails") as worker,
    ):
        loop = asyncio.get_running_loop()
        for signum in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(signum, lambda: asyncio.create_task(worker.close(25)))
        await worker.handle(handle)


asyncio.run(main())
