"""A loop over a consumer group, which SIGTERM closes."""

import signal

import sink

import pulsemq.sync

with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.group_consumer("work", "work", **sink.GROUP) as consumer,
):
    signal.signal(signal.SIGTERM, lambda *_: consumer.close())
    for record in consumer:
        sink.work(record.value)
        consumer.ack(record)
