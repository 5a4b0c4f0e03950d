"""A group in manual mode, whose threads ack the messages."""

from concurrent.futures import ThreadPoolExecutor

import sink

import pulsemq.sync


def work(record: pulsemq.Record) -> None:
    sink.work(record.value)
    consumer.ack(record)


with (
    pulsemq.sync.connect(sink.BROKERS, credentials=sink.CREDENTIALS) as client,
    client.group_consumer("work", "work", commit_interval=None, **sink.GROUP) as consumer,
    ThreadPoolExecutor(8) as pool,
):
    for record in consumer:
        pool.submit(work, record)
