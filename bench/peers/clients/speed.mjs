// What clients/node/examples/speed.ts does, with @platformatic/kafka.
import { Consumer, Producer } from '@platformatic/kafka';

const [brokers, topic] = process.argv.slice(2);
const [count, size] = process.argv.slice(4).map(Number);
const common = { clientId: 'speed', bootstrapBrokers: [brokers] };

// It makes no batches by itself: it is given a thousand records at a time, five times side by side.
const producer = new Producer({ ...common, acks: -1 });
await producer.metadata({ topics: [topic] });
const value = Buffer.alloc(size);
let unsent = count;
async function send() {
  while (unsent > 0) {
    const messages = Array.from({ length: Math.min(unsent, 1000) }, () => ({ topic, value }));
    unsent -= messages.length;
    await producer.send({ messages });
  }
}
let began = performance.now();
await Promise.all(Array.from({ length: 5 }, send));
console.log('produce', (performance.now() - began) / 1000);

const consumer = new Consumer({ ...common, groupId: topic });
const records = await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false });
let left = count * size;
began = performance.now();
records.on('data', (record) => {
  if ((left -= record.value.length) > 0) return;
  console.log('consume', (performance.now() - began) / 1000);
  process.exit();
});
