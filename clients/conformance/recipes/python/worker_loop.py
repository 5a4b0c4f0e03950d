"""A loop over a queue, which SIGTERM closes."""

import signal

import sink

import pulsemq.sync

with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.queue_consumer("work", "work", **sink.QUEUE) as worker,
):
    signal.signal(signal.SIGTERM, lambda *_: worker.close(25))
    for job in worker:
        sink.work(job.value)
        job.ack(wait=False)
