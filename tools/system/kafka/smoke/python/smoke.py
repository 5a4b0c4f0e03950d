"""Clients for Python, as ../../smoke_test.go drives them: CLIENT VERB ADDRESS [KEY=VALUE...]."""

import asyncio
import contextlib
import sys
from typing import Any

import aiokafka
import confluent_kafka
import kafka

CODECS = (None, "gzip", "snappy", "lz4", "zstd")
GROUP = {"group_id": "smoke", "auto_offset_reset": "earliest", "auto_commit_interval_ms": 200}

client, verb, address, *settings = sys.argv[1:]
seen: set[bytes] = set()


def records(codec: str | None) -> list[tuple[int, bytes]]:
    return [(i % 4, f"{codec or 'none'}-{i}".encode()) for i in range(100)]


def show(value: bytes) -> bool:
    """Prints a value, and says whether it asks to rewind."""
    print(value.decode(), flush=True)
    first = value not in seen
    seen.add(value)
    return first and value == b"rewind"


def librdkafka() -> None:
    common: dict[str, Any] = dict(setting.split("=", 1) for setting in settings)
    common["bootstrap.servers"] = address
    if verb == "produce":
        for codec in CODECS:
            producer = confluent_kafka.Producer(common | {"compression.type": codec or "none"})
            for partition, value in records(codec):
                producer.produce("smoke", value, partition=partition)
            producer.flush()
        return
    consumer = confluent_kafka.Consumer(common | {k.replace("_", "."): v for k, v in GROUP.items()})
    consumer.subscribe(["smoke"])
    while True:
        record = consumer.poll(1)
        if record is not None and show(record.value() or b""):
            consumer.seek(confluent_kafka.TopicPartition("smoke", record.partition() or 0, 0))


def kafka_python() -> None:
    if verb == "produce":
        for codec in CODECS:
            producer = kafka.KafkaProducer(bootstrap_servers=address, compression_type=codec)
            for partition, value in records(codec):
                producer.send("smoke", value, partition=partition)
            producer.close()
        return
    consumer = kafka.KafkaConsumer("smoke", bootstrap_servers=address, **GROUP)
    while True:
        # It leaves it to the application to go on while no broker can be reached.
        with contextlib.suppress(kafka.errors.KafkaConnectionError):
            for record in consumer:
                if show(record.value):
                    consumer.seek(kafka.TopicPartition("smoke", record.partition), 0)


async def aio() -> None:
    if verb == "produce":
        for codec in CODECS:
            producer = aiokafka.AIOKafkaProducer(bootstrap_servers=address, compression_type=codec)
            async with producer:
                for partition, value in records(codec):
                    await producer.send("smoke", value, partition=partition)
        return
    async with aiokafka.AIOKafkaConsumer("smoke", bootstrap_servers=address, **GROUP) as consumer:
        async for record in consumer:
            if show(record.value):
                consumer.seek(aiokafka.TopicPartition("smoke", record.partition), 0)


if client == "aiokafka":
    asyncio.run(aio())
else:
    {"librdkafka": librdkafka, "kafka-python": kafka_python}[client]()
