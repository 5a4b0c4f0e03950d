"""Transactional clients for Python, as ../../smoke_test.go drives them: CLIENT ADDRESS."""

import asyncio
import sys

import aiokafka
import confluent_kafka
import kafka

client, address = sys.argv[1:]
GROUP = {
    "group_id": "smoke",
    "auto_offset_reset": "earliest",
    "enable_auto_commit": False,
    "isolation_level": "read_committed",
}


def librdkafka() -> None:
    common = {"bootstrap.servers": address}
    if confluent_kafka.libversion()[1] >= 0x020A0000:
        # After it has bootstrapped again, the producer no longer sends its offsets.
        common["metadata.recovery.strategy"] = "none"
    producer = confluent_kafka.Producer(common | {"transactional.id": "smoke"})
    producer.init_transactions()
    consumer = confluent_kafka.Consumer(common | {k.replace("_", "."): v for k, v in GROUP.items()})
    consumer.subscribe(["smoke"])
    while True:
        record = consumer.poll(1)
        if record is None or record.error():
            continue
        after = confluent_kafka.TopicPartition("smoke", 0, (record.offset() or 0) + 1)
        for end in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            producer.produce("output", record.value())
            producer.flush()
            producer.send_offsets_to_transaction([after], consumer.consumer_group_metadata())
            end()
        print((record.value() or b"").decode(), flush=True)


def kafka_python() -> None:
    producer = kafka.KafkaProducer(bootstrap_servers=address, transactional_id="smoke")
    producer.init_transactions()
    consumer = kafka.KafkaConsumer("smoke", bootstrap_servers=address, **GROUP)
    while True:
        try:
            record = next(consumer)
        except kafka.errors.KafkaConnectionError:  # no broker can be reached
            continue
        position = kafka.OffsetAndMetadata(record.offset + 1, "", -1)
        after = {kafka.TopicPartition("smoke", 0): position}
        for end in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            producer.send("output", record.value).get()
            producer.send_offsets_to_transaction(after, "smoke")
            end()
        print(record.value.decode(), flush=True)


async def aio() -> None:
    producer = aiokafka.AIOKafkaProducer(bootstrap_servers=address, transactional_id="smoke")
    consumer = aiokafka.AIOKafkaConsumer("smoke", bootstrap_servers=address, **GROUP)
    async with producer, consumer:
        async for record in consumer:
            after = {aiokafka.TopicPartition("smoke", 0): record.offset + 1}
            for end in (producer.abort_transaction, producer.commit_transaction):
                await producer.begin_transaction()
                await producer.send_and_wait("output", record.value)
                await producer.send_offsets_to_transaction(after, "smoke")
                await end()
            print(record.value.decode(), flush=True)


if client == "aiokafka":
    asyncio.run(aio())
else:
    {"librdkafka": librdkafka, "kafka-python": kafka_python}[client]()
