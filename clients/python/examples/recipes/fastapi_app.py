"""A FastAPI service that enqueues jobs and also processes them.

Run it with: uvicorn fastapi_app:app
"""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from fastapi import FastAPI, Request
from pydantic import BaseModel

import pulsemq.sync
from pulsemq.worker import Worker


class Email(BaseModel):
    to: str


def send_email(job: pulsemq.sync.QueueMessage) -> None:
    print("sent to", job.decode(Email).to, flush=True)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[dict[str, object]]:
    with pulsemq.sync.connect(os.environ.get("BROKERS", "mq://localhost:9090")) as client:
        client.admin.create_queue("emails")
        # uvicorn handles the signals. Leaving the block waits for the running jobs.
        with Worker(client, "emails", "emails", handler=send_email, concurrency=4):
            yield {"emails": client.producer("emails", Email)}


app = FastAPI(lifespan=lifespan)


@app.post("/emails")
def enqueue(email: Email, request: Request) -> dict[str, object]:
    # FastAPI runs a plain def on a thread, so this blocking call doesn't block the event loop.
    return {"offset": request.state.emails.send(email).offset}
