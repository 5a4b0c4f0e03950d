// Transactions with kafkajs, as ../../smoke_test.go drives them: ADDRESS.
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({ brokers: [process.argv[2]], logCreator: () => console.error });
const producer = kafka.producer({
  transactionalId: "smoke",
  idempotent: true,
  maxInFlightRequests: 1,
});
const consumer = kafka.consumer({ groupId: "smoke", maxWaitTimeInMs: 500 });
await producer.connect();
await consumer.connect();
await consumer.subscribe({ topic: "smoke", fromBeginning: true });
await consumer.run({
  autoCommit: false,
  async eachMessage({ topic, partition, message }) {
    const partitions = [{ partition, offset: `${Number(message.offset) + 1}` }];
    for (const end of ["abort", "commit"]) {
      const transaction = await producer.transaction();
      await transaction.send({ topic: "output", messages: [{ value: message.value }] });
      await transaction.sendOffsets({ consumerGroupId: "smoke", topics: [{ topic, partitions }] });
      await transaction[end]();
    }
    console.log(`${message.value}`);
  },
});
