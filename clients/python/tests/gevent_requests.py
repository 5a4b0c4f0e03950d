"""A gevent program for test_celery.py. Each of its greenlets waits for one result and ends."""

# ruff: noqa: E402
from gevent import monkey  # type: ignore[import-untyped]

monkey.patch_all()

import json
import os
import sys
from typing import Any

import celery_app
import gevent
from waiting import WAIT

from pulsemq.kombu._cursor import Cursor

fetching: list[Cursor] = []
read = Cursor.read


async def counted_read(cursor: Cursor, wait: float = 0) -> Any:
    if not wait:  # a short read that catches up
        return await read(cursor, wait)
    fetching.append(cursor)
    try:
        return await read(cursor, wait)
    finally:
        fetching.remove(cursor)


def request(text: str) -> str:
    result = celery_app.app.send_task("note", [text])
    assert result.get(WAIT) == text
    return str(celery_app.app.thread_oid)


def serve(count: int) -> list[str]:
    greenlets = [gevent.spawn(request, f"request {n}") for n in range(count)]
    return [greenlet.get() for greenlet in greenlets]


Cursor.read = counted_read  # type: ignore[method-assign,assignment]
queues = serve(1)
descriptors = len(os.listdir("/dev/fd"))
for _ in range(3):
    queues += serve(int(sys.argv[1]) // 3)
opened = len(os.listdir("/dev/fd")) - descriptors
print(json.dumps({"descriptors": opened, "fetches": len(fetching), "queues": len(set(queues))}))
