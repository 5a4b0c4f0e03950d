"""A group that catches every error and polls again."""

import sink

import pulsemq.sync

with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.group_consumer("work", "work", **sink.GROUP) as consumer,
):
    while True:
        try:
            records = consumer.poll()
            sink.work([record.value for record in records])
            consumer.ack(records)
        except (RuntimeError, pulsemq.Error) as error:
            print(error)
