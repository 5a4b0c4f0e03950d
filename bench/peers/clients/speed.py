"""What clients/python/examples/speed.py does, with confluent-kafka."""

import sys
from time import perf_counter

from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition


def main(call: str, brokers: str, topic: str, count: int, size: int) -> None:
    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    producer.list_topics(topic)
    value = bytes(size)
    producer.produce(topic, value)  # its producer id comes by a timer, which is not measured
    producer.flush()
    left, began = count - 1, perf_counter()
    while left and call == "produce_batch":
        while len(producer) > 99_000:  # its queue holds 100,000 messages
            producer.poll(0.001)
        left -= producer.produce_batch(topic, [{"value": value} for _ in range(min(left, 1000))])
    while left:
        try:
            producer.produce(topic, value)
            left -= 1
        except BufferError:
            producer.poll(0.001)
    producer.flush()
    print("produce", perf_counter() - began)

    # By default it pauses for a second whenever its queue is full.
    settings = {"bootstrap.servers": brokers, "group.id": topic, "fetch.queue.backoff.ms": 1}
    consumer = Consumer({**settings, "enable.auto.commit": False, "check.crcs": True})
    consumer.list_topics(topic)
    consumer.assign([TopicPartition(topic, 0, 0)])
    consumer.poll()
    left, began = (count - 1) * size, perf_counter()
    while left > 0:
        left -= sum(len(record.value()) for record in consumer.consume(min(left // size, 1000)))
    print("consume", perf_counter() - began)

    settings = {"bootstrap.servers": brokers, "group.id": "workers", "max.poll.records": 4096}
    worker = ShareConsumer({**settings, "check.crcs": True})
    worker.subscribe([topic])
    while not worker.poll(1):
        pass
    left, began = count // 4, perf_counter()
    while left > 0:
        left -= sum(1 for job in worker.poll(1) if not job.error())  # acks the previous poll
    worker.commit_sync()
    print("work", perf_counter() - began)
    worker.close()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4]), int(sys.argv[5]))
