"""A group in manual mode that collects polls, and writes them when a poll is empty."""

import sink

import pulsemq.sync

with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.group_consumer("work", "work", commit_interval=None, **sink.GROUP) as consumer,
):
    collected: list[pulsemq.Record] = []
    while True:
        if records := consumer.poll(timeout=0.2):
            collected += records
        elif collected:
            sink.work([record.value for record in collected])
            consumer.ack(collected)
            collected.clear()
