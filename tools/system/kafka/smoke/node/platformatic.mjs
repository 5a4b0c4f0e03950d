// @platformatic/kafka, as ../../smoke_test.go drives it: VERB ADDRESS.
import { Consumer, Producer } from "@platformatic/kafka";

const [verb, address] = process.argv.slice(2);
const common = { clientId: "smoke", bootstrapBrokers: [address], retries: 100 };

if (verb === "produce") {
  const producer = new Producer(common);
  for (const compression of ["none", "gzip", "snappy", "lz4"]) {
    const messages = Array.from({ length: 100 }, (_, i) => ({
      topic: "smoke",
      partition: i % 4,
      value: Buffer.from(`${compression}-${i}`),
    }));
    await producer.send({ compression, messages });
  }
  await producer.close();
} else {
  const consumer = new Consumer({ ...common, groupId: "smoke", maxWaitTime: 500 });
  const options = { topics: ["smoke"], mode: "committed", fallbackMode: "earliest" };
  for await (const message of await consumer.consume({ ...options, autocommit: true })) {
    console.log(`${message.value}`);
    if (`${message.value}` === "rewind") await readAgain(message.partition);
  }
}

async function readAgain(partition) {
  const consumer = new Consumer({ ...common, groupId: "again", maxWaitTime: 500 });
  const offsets = [{ topic: "smoke", partition, offset: 0n }];
  const options = { topics: ["smoke"], mode: "manual", offsets };
  for await (const message of await consumer.consume(options)) {
    if (message.partition === partition) console.log(`${message.value}`);
  }
}
