"""A worker that runs in the background of a server, which handles SIGTERM itself."""

import signal
import sys

import sink

import pulsemq.sync
from pulsemq.worker import Worker

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    Worker(client, "work", "work", handler=lambda job: sink.work(job.value), **sink.QUEUE),
):
    while True:
        signal.pause()
