"""The Celery application that test_celery.py runs workers for. It never imports pulsemq."""

import json
import os
import time
from pathlib import Path
from typing import Any

from celery import Celery
from celery.exceptions import Reject
from kombu import Exchange, Queue
from kombu.common import Broadcast

LEASE_SECONDS = 2


def create(url: str) -> Any:
    app = Celery("tests", set_as_current=False)
    app.conf.update(
        broker_transport="pulsemq.kombu:Transport",
        broker_url=url,
        broker_transport_options={"queue_config": {"queue.ack.timeout.ms": f"{LEASE_SECONDS}s"}},
        result_backend="rpc://",
        task_acks_late=True,
        task_queues=[
            Queue("celery", Exchange("celery"), "celery"),
            Broadcast("everyone"),
        ],
        worker_prefetch_multiplier=1,
        beat_schedule={"tick": {"task": "note", "schedule": 0.2, "args": ["beat"]}},
    )
    return app


app = create(os.environ.get("TEST_BROKER_URL", ""))
app.conf.broker_use_ssl = json.loads(os.environ.get("TEST_USE_SSL", "false"))
app.conf.broker_transport_options["token_file"] = os.environ.get("TEST_TOKEN_FILE")


def note(text: str) -> str:
    """Append a line to the file in which the tests count runs."""
    with Path(os.environ["TEST_DIRECTORY"], "notes").open("a") as notes:
        notes.write(f"{text}\n")
    return text


def hold(name: str) -> str:
    """Run until the test creates a file."""
    note(name)
    while not Path(os.environ["TEST_DIRECTORY"], name).exists():
        time.sleep(0.02)
    return name


def now(name: str) -> float:
    note(name)
    return time.time()


def spawn(name: str) -> None:
    app.send_task("note", [name])


def fail_once(task: Any) -> int:
    if not task.request.retries:
        raise task.retry(countdown=0.2)
    return int(task.request.retries)


def reject_until_fixed(name: str) -> None:
    if not Path(os.environ["TEST_DIRECTORY"], name).exists():
        raise Reject("not fixed yet", requeue=False)
    note(name)


def decline(order: int) -> None:
    raise ValueError(f"card declined for order {order}")


def exhaust_memory() -> None:
    raise MemoryError("no room for the report")


for function in (note, hold, now, spawn, reject_until_fixed, exhaust_memory):
    app.task(function, name=function.__name__)
app.task(fail_once, name="fail_once", bind=True)
app.task(decline, name="decline", acks_on_failure_or_timeout=False)
