"""A loop over a queue with the blocking client."""

import sink

import pulsemq.sync

with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.queue_consumer("work", "work", **sink.QUEUE) as worker,
):
    for job in worker:
        sink.work(job.value)
        job.ack(wait=False)
