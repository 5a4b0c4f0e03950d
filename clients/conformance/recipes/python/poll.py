"""A group that works on each poll and then commits it. SIGTERM closes it, and errors end it."""

import signal

import sink

import pulsemq.sync

with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.group_consumer("work", "work", **sink.GROUP) as consumer,
):
    signal.signal(signal.SIGTERM, lambda *_: consumer.close())
    while records := consumer.poll():
        values = [record.value for record in records]
        sink.work(values)
        consumer.commit()
        sink.committed(values)
