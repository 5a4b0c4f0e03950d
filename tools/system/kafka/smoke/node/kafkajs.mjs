// kafkajs, as ../../smoke_test.go drives it: VERB ADDRESS. Of the codecs it brings only gzip.
import kafkajs from "kafkajs";

const [verb, address] = process.argv.slice(2);
const kafka = new kafkajs.Kafka({ brokers: [address], logCreator: () => console.error });

if (verb === "produce") {
  const producer = kafka.producer();
  await producer.connect();
  for (const [compression, codec] of ["none", "gzip"].entries()) {
    const messages = Array.from({ length: 100 }, (_, i) => ({
      partition: i % 4,
      value: `${codec}-${i}`,
    }));
    await producer.send({ topic: "smoke", compression, messages });
  }
  await producer.disconnect();
} else {
  const consumer = kafka.consumer({ groupId: "smoke", maxWaitTimeInMs: 500 });
  await consumer.connect();
  await consumer.subscribe({ topic: "smoke", fromBeginning: true });
  let rewound = false;
  await consumer.run({
    async eachMessage({ topic, partition, message }) {
      console.log(`${message.value}`);
      if (`${message.value}` === "rewind" && !rewound) {
        rewound = true;
        consumer.seek({ topic, partition, offset: "0" });
      }
    },
  });
}
