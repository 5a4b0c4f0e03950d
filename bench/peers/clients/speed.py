"""What clients/python/examples/speed.py does, with confluent-kafka."""

import sys
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from time import perf_counter, sleep

from confluent_kafka import Consumer, KafkaError, Producer, ShareConsumer, TopicPartition

LATENCY_RATE = 200  # messages a second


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


def checked_producer(brokers: str, settings: dict[str, int]) -> Producer:
    """Return a producer that exits on a failed send, and runs no callback for a successful one."""

    def fail(error: KafkaError, _: object) -> None:
        sys.exit(f"a message was not stored: {error}")

    reports = {"on_delivery": fail, "delivery.report.only.error": True}
    return Producer({"bootstrap.servers": brokers, "enable.idempotence": True} | reports | settings)


def keyed(call: str, brokers: str, topic: str, count: int, size: int) -> None:
    producer, value = checked_producer(brokers, {}), bytes(size)
    for keys in range(count // 4), range(count // 4, count // 4 + count):  # the first warms up
        began = perf_counter()
        if call == "produce_batch":
            for start in range(0, len(keys), 1000):
                while len(producer) > 99_000:
                    producer.poll(0.001)
                batch = [{"value": value, "key": b"%d" % key} for key in keys[start : start + 1000]]
                if producer.produce_batch(topic, batch) < len(batch):
                    sys.exit("the producer rejected a message")
        else:
            for key in keys:
                while True:
                    try:
                        producer.produce(topic, value, b"%d" % key)
                        break
                    except BufferError:
                        producer.poll(0.001)
        producer.flush()
    print("keyed", perf_counter() - began)


def latency(_call: str, brokers: str, topic: str, count: int, size: int) -> None:
    def send() -> None:
        began = perf_counter()
        for key in range(count):
            sleep(max(began + key / LATENCY_RATE - perf_counter(), 0))
            producer.produce(topic, (b"%f" % perf_counter()).ljust(size), b"%d" % key)
        producer.flush()

    def receive() -> bytes:
        record = consumer.poll(60)
        if record is None or record.error():
            sys.exit("no message arrived" if record is None else str(record.error()))
        return bytes(record.value())

    producer = checked_producer(brokers, {"linger.ms": 0})
    # The library requires a group ID, but assign does not join the group.
    settings = {"bootstrap.servers": brokers, "group.id": topic, "enable.auto.commit": False}
    consumer = Consumer(settings)
    partitions = consumer.list_topics(topic).topics[topic].partitions
    consumer.assign([TopicPartition(topic, number, 0) for number in partitions])
    producer.produce(topic, bytes(size), b"first")
    producer.flush()
    receive()
    with ThreadPoolExecutor() as threads:
        sending, delays = threads.submit(send), []
        for _ in range(count):
            sent = float(receive())
            delays.append(perf_counter() - sent)
        sending.result()
    print("latency", median(delays[count // 2 :]))
    consumer.close()


if __name__ == "__main__":
    run = {"keyed": keyed, "latency": latency}[sys.argv[6]] if sys.argv[6:] else main
    run(sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4]), int(sys.argv[5]))
